package services

import (
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlock/dlock/backend"
)

// These functions tell whether two crontab lines use the same locks, without opening their URLs.

// address is a URL in its parts, with the variables that complete it.
type address struct {
	server  string // the login and the hosts
	path    string // without its first slash
	options url.Values
	lookup  func(variable string) (string, bool)
}

func split(raw string) (a address) {
	location, query, _ := strings.Cut(strings.TrimSpace(raw), "?")
	_, afterScheme, _ := strings.Cut(location, "://")
	a.server, a.path, _ = strings.Cut(afterScheme, "/")
	a.options, _ = url.ParseQuery(query) // it returns those that are valid
	return a
}

// setting returns an option of the URL, or else the variable that stands in for it.
func (a address) setting(option, variable string) string {
	if a.options.Has(option) {
		return a.options.Get(option)
	}
	value, _ := a.lookup(variable)
	return value
}

// DependsOnUser reports whether a URL may mean different locks for two users with these variables, because their names or
// their home directories complete it. Cron starts a job in that directory. The URL of the default locks is "".
func DependsOnUser(raw string, lookup func(variable string) (string, bool)) bool {
	raw = strings.TrimSpace(raw)
	depends := serviceOf(raw).dependsOnUser
	if depends == nil {
		return backend.SchemeOf(raw) == ""
	}
	a := split(raw)
	a.lookup = lookup
	return depends(a)
}

func usesOwnDatabase(a address) bool {
	namesRole := strings.IndexAny(a.server, ":@") > 0 && strings.Contains(a.server, "@") // the default database is named after it
	namesDatabase := namesRole || a.path+a.setting("dbname", "PGDATABASE")+a.setting("user", "PGUSER") != ""
	return !namesDatabase || a.setting("service", "PGSERVICE") != ""
}

func readsOptionFileAtHome(a address) bool {
	return a.options.Has("defaults-file") && !filepath.IsAbs(a.options.Get("defaults-file"))
}

func readsKubeconfigAtHome(a address) bool {
	return !filepath.IsAbs(a.setting("kubeconfig", "KUBECONFIG"))
}

// readsStoreAtHome reports whether ~/.aws/config may name the store.
func readsStoreAtHome(a address) bool { return a.setting("endpoint", "AWS_ENDPOINT_URL") == "" }

// SelectingVariables returns the Variables with which lines plainly choose different services, because the URL
// leaves out the host, port or database.
func SelectingVariables(raw string) []string {
	if selecting := serviceOf(raw).selecting; selecting != nil {
		return selecting(split(raw))
	}
	return nil
}

func postgresGaps(a address) (variables []string) {
	host := a.server[strings.LastIndexByte(a.server, '@')+1:]
	if host == "" {
		variables = append(variables, "PGHOST", "PGSERVICE")
	}
	if !strings.Contains(host, ":") {
		variables = append(variables, "PGPORT")
	}
	if a.path == "" {
		variables = append(variables, "PGDATABASE", "PGSERVICE")
	}
	return variables
}

// Place returns a URL without the option that moves no lock, and that users may therefore add to one line at a time.
func Place(raw string) string {
	neutral := serviceOf(raw).neutralOption
	if neutral == "" {
		return raw
	}
	location, query, _ := strings.Cut(raw, "?")
	options := slices.DeleteFunc(strings.Split(query, "&"), func(option string) bool { return strings.HasPrefix(option, neutral+"=") })
	return strings.TrimSuffix(location+"?"+strings.Join(options, "&"), "?")
}
