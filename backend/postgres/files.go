package postgres

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgpassfile"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/internal/workdir"
)

// inHome returns the path of a file in the user's home directory, or "" without one.
func inHome(name string) string {
	home := os.Getenv("HOME")
	if home == "" {
		account, err := user.Current()
		if err != nil {
			return ""
		}
		home = account.HomeDir
	}
	return filepath.Join(home, name)
}

// systemDirs are where the packages of Debian, Red Hat, FreeBSD and others keep the service file of the system.
var systemDirs = []string{"/etc/postgresql-common", "/etc/sysconfig/pgsql", "/usr/local/etc/postgresql", "/etc/postgresql", "/etc"}

// readService returns the settings of a service, from the user's file or from that of the system.
func readService(name string) (settings, error) {
	paths, dirs := []string{cmp.Or(os.Getenv("PGSERVICEFILE"), inHome(".pg_service.conf"))}, systemDirs
	if dir := os.Getenv("PGSYSCONFDIR"); dir != "" {
		dirs = []string{dir}
	}
	for _, dir := range dirs {
		paths = append(paths, filepath.Join(dir, "pg_service.conf"))
	}
	for _, path := range paths {
		if !exists(path) && path != os.Getenv("PGSERVICEFILE") {
			continue
		}
		text, err := limited.ReadText(path, limited.ConfigFile)
		if err != nil {
			return nil, backend.InvalidURL("cannot read the service file: %v", err)
		}
		if s, err := parseService(string(text), name, path); s != nil || err != nil {
			return s, err
		}
	}
	return nil, backend.InvalidURL("the service %q is neither in %s nor in %s", name, paths[0], paths[1])
}

// parseService returns the settings of a service, or nil if the file lacks it. For psql, the first value counts, and
// errors in other services do not matter. Package pgservicefile differs in both. After a wrong line, it returns an error and the
// other settings.
func parseService(text, name, path string) (s settings, err error) {
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		key, value, found := strings.Cut(line, "=")
		header, _, _ := strings.Cut(line, "]")
		switch key, value = strings.TrimSpace(key), strings.TrimSpace(value); {
		case strings.HasPrefix(line, "[") && s != nil:
			return s, err
		case strings.HasPrefix(header, "[") && strings.TrimSpace(header[1:]) == name:
			s = settings{}
		case s == nil, line == "", line[0] == '#', slices.Contains(ignoredParameters, key):
		case !found || !slices.ContainsFunc(parameters, func(p parameter) bool { return p.name == key }):
			err = cmp.Or(err, backend.InvalidURL("line %d of %s is not NAME=VALUE with a parameter of psql", i+1, path))
		case s.has(key) && s.get(key) != value && slices.Contains([]string{"host", "hostaddr", "port", "dbname"}, key):
			// Earlier releases have their locks there.
			s[key] = setting{value, path, comesFrom(key, value, fmt.Sprintf("line %d of %s, which psql ignores as a repetition", i+1, path))}
		default:
			s.add(key, value, path)
		}
	}
	return s, err
}

func exists(path string) bool {
	_, err := os.Stat(workdir.Resolve(path))
	return err == nil
}

// passwords returns the passwords to try on a host, at least one. The first is the one that psql would use. If that comes
// from the environment, it may be the job's own, so the others follow. The error says why the password file was left out.
func (o Options) passwords(host serverHost, database string) ([]string, error) {
	given := o.settings["password"]
	ofJob := given.source == "PGPASSWORD" || given.source != fromURL && !o.settings.has("service")
	if o.Server.Password != "" && (!ofJob || given.value != o.Server.Password) { // a Go program may have set it
		return []string{o.Server.Password}, nil
	}
	stored, err := storedPassword(cmp.Or(o.Server.Passfile, inHome(".pgpass")), host, database, o.Server.User)
	list := slices.DeleteFunc([]string{o.Server.Password, os.Getenv("PGPASSWORD"), stored}, func(p string) bool { return p == "" })
	if len(list) == 0 {
		list = []string{""}
	}
	return slices.Compact(list), err
}

// storedPassword looks for a password in a file such as ~/.pgpass.
func storedPassword(path string, host serverHost, database, user string) (string, error) {
	if info, err := os.Stat(workdir.Resolve(path)); err != nil {
		return "", nil
	} else if info.Mode().Perm()&0o077 != 0 {
		return "", fmt.Errorf("others may read %s; its mode must be 600", path)
	}
	text, err := limited.ReadText(path, limited.ConfigFile)
	if err != nil {
		return "", err
	}
	// For psql, a backslash escapes any character. Package pgpassfile knows only these two.
	escaped := strings.NewReplacer(`\\`, `\\`, `\:`, `\:`, `\`, "").Replace(string(text))
	// The package would also trim the password, and skip a line with a sixth field. So each password gets an end mark.
	entry := regexp.MustCompile(`(?m)^((?:(?:\\.|[^:\\\n])*:){4}(?:\\.|[^:\\\n])*).*$`)
	file, err := pgpassfile.ParsePassfile(strings.NewReader(entry.ReplaceAllString(escaped, "$1|")))
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	for _, e := range file.Entries {
		e.Password = strings.TrimSuffix(e.Password, "|")
		if e.Hostname == "localhost" && isSocket(host.Host) {
			e.Hostname = host.Host
		}
	}
	return file.FindPassword(host.Host, strconv.Itoa(int(host.Port)), database, user), nil
}
