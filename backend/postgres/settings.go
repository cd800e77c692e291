package postgres

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/passwd"
	"github.com/dlock/dlock/internal/secret"
)

// settings are the values of parameters by name.
type settings map[string]setting

type setting struct {
	value  string
	source string // fromURL, a file or a variable
	doubt  string // a warning for the case that this value is used
}

const fromURL = "URL"

func (s settings) get(name string) string    { return s[name].value }
func (s settings) has(name string) bool      { return s[name].value != "" }
func (s settings) source(name string) string { return cmp.Or(s[name].source, "default") }

// add sets a parameter that has no value yet.
func (s settings) add(name, value, source string) { s.addDoubtful(name, value, source, "") }

func (s settings) addDoubtful(name, value, source, doubt string) {
	if value != "" && !s.has(name) {
		s[name] = setting{value, source, doubt}
	}
}

// addAll adds the settings of a source with less precedence.
func (s settings) addAll(other settings) {
	for name, v := range other {
		s.addDoubtful(name, v.value, v.source, v.doubt)
	}
}

// invalid returns the error for a bad setting. It does not show the value, which may be a misplaced password.
func (s settings) invalid(name, why string) error {
	return backend.InvalidURL("%s (from %s) %s", name, s.source(name), why)
}

// complete adds what the URL leaves out: from its service, and then from the environment, which may be meant for the job.
// It returns warnings.
func (s settings) complete() (doubts []string, err error) {
	if s.has("service") {
		service, err := readService(s.get("service"))
		if err != nil {
			return nil, err
		}
		s.addAll(service)
	}
	env, err := s.environment()
	if err != nil {
		return nil, err
	}
	own := maps.Clone(s)
	for _, p := range parameters {
		switch v := env[p.name]; {
		case v.value == "", s.has(p.name), p.use == notFromJob, p.use == unlessNamed && own.namesServer():
		case p.name == "port" && own.namesServer() && strings.Contains(v.value, ","): // of the job's own hosts
		case slices.Contains([]string{"host", "hostaddr", "port", "dbname", "user"}, p.name) && hasPassword(v.value):
			return nil, misplacedPassword(v.source)
		case p.use == unsupported && !p.accepts(v.value):
			doubts = append(doubts, fmt.Sprintf("%s sets %s, which dlock cannot enforce for its own connection", v.source, p.name))
		case p.name == "options" && strings.Contains(strings.ReplaceAll(strings.ToLower(v.value), "-", "_"), "read_only"): // a pooler may refuse it
			s.add(p.name, v.value+" -c default_transaction_read_only=off", v.source)
		default:
			s[p.name] = v
		}
		if doubt := s[p.name].doubt; doubt != "" {
			doubts = append(doubts, doubt)
		}
	}
	if !s.has("user") {
		name := passwd.LoginName()
		if name == "" {
			return nil, backend.InvalidURL("it names no user, and this account has no name. Expected %s", schemes[0].Form)
		}
		s.add("user", name, "this account")
	}
	return append(doubts, s.movedFrom(own)...), nil
}

// hasPassword reports whether a value that messages would show is really a whole URL or connection string.
func hasPassword(value string) bool { return secret.InURL(value) || secret.InOption(value) }

func misplacedPassword(source string) error {
	return backend.InvalidURL("%s contains a password where a plain name belongs. Put the whole URL in a file, and pass it with --backend-file", source)
}

func (s settings) namesServer() bool { return s.has("host") || s.has("hostaddr") }

// environment returns the settings of PGSERVICE, and then those of the other variables. With a complete URL, it leaves out
// what cannot be read of a service, and a service for another server and account.
func (s settings) environment() (settings, error) {
	env := settings{}
	if name := os.Getenv("PGSERVICE"); name != "" && !s.has("service") {
		service, err := readService(name)
		complete := s.namesServer() && s.has("dbname")
		elsewhere := complete && service.has("host") && service.get("host") != s.get("host")
		switch {
		case elsewhere && s.has("user") && (s.has("password") || s.get("user") != service.get("user")):
		case elsewhere: // it may be another name of the same host, with the only credentials
			env = service
			delete(env, "port")
		case err != nil && !complete && hasPassword(name):
			return nil, misplacedPassword("PGSERVICE")
		case err != nil && !complete:
			return nil, err
		default:
			env.addAll(service)
		}
	}
	for _, p := range parameters {
		env.add(p.name, os.Getenv(p.variable), p.variable)
	}
	return env, nil
}

// movedFrom warns if the URL, whose settings are own, names a server, but the environment chooses the port or the database.
func (s settings) movedFrom(own settings) (doubts []string) {
	warn := func(what, name string) {
		if own.namesServer() && !own.has(name) {
			doubts = append(doubts, comesFrom(what, s.get(name), s.source(name)))
		}
	}
	if s.has("port") && s.get("port") != defaultPort {
		warn("port", "port")
	}
	if s.has("dbname") {
		warn("database", "dbname")
	} else {
		warn("database", "user")
	}
	return doubts
}

func comesFrom(what, value, source string) string {
	return fmt.Sprintf("the %s %q comes from %s, so other jobs may use another lock. Write it in the URL", what, value, source)
}
