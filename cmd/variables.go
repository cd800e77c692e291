package cmd

import "os"

// variables lists the environment variable of each flag that has one. The flag takes precedence.
var variables = map[string]struct {
	name       string
	movesLocks bool
}{
	"backend":      {"DLOCK_BACKEND", true},
	"backend-file": {"DLOCK_BACKEND_FILE", true},
	"namespace":    {"DLOCK_NAMESPACE", true},
	"outage":       {"DLOCK_OUTAGE", false},
	"ttl":          {"DLOCK_TTL", false},
	"grace":        {"DLOCK_GRACE", false},
	"kill-mode":    {"DLOCK_KILL_MODE", false},
	"stop-signal":  {"DLOCK_STOP_SIGNAL", false},
	"quiet":        {"DLOCK_QUIET", false},
	"log-format":   {"DLOCK_LOG_FORMAT", false},
}

// givenBy says where a value comes from. A higher one takes precedence.
type givenBy int

const (
	notGiven givenBy = iota
	fromVariable
	fromFlag
)

// setting is the value of a flag or of its variable.
type setting struct {
	value  string
	by     givenBy
	source string // such as "--ttl" or "DLOCK_TTL"
}

func (s setting) invalid(why error) error {
	return usageError("%s: invalid value %q: %v", s.source, s.value, why)
}

// lookup returns what the user has set for a flag. An empty variable counts as unset, since templates produce such
// variables. That does not apply if it could move a lock: a host that has lost its URL must not fall back to local files.
func (s settings) lookup(flag string) setting {
	if s.flags.Changed(flag) {
		return setting{s.flags.Lookup(flag).Value.String(), fromFlag, "--" + flag}
	}
	v, env := variables[flag], s.env
	if env == nil {
		env = os.LookupEnv
	}
	if value, set := env(v.name); value != "" || (set && v.movesLocks) {
		return setting{value, fromVariable, v.name}
	}
	return setting{}
}

// fromVariables gives these flags the values of their variables, unless the user has set the flags.
func (s settings) fromVariables(names ...string) error {
	for _, name := range names {
		if given := s.lookup(name); given.by == fromVariable {
			if err := s.flags.Lookup(name).Value.Set(given.value); err != nil {
				return given.invalid(err)
			}
		}
	}
	return nil
}
