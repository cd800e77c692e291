package lint

import (
	"cmp"
	"path"
	"strings"
)

// Environment returns the variables of /etc/environment, which PAM gives to cron's jobs.
func (h Host) Environment() (map[string]string, error) {
	text, err := h.readEtc("environment")
	if err != nil && !isAbsent(err) {
		return nil, err
	}
	variables := variablesIn(text)
	if !h.isLike("ubuntu") {
		delete(variables, "PATH") // other crons replace it with their own
	}
	return variables, nil
}

func variablesIn(text string) map[string]string {
	variables := map[string]string{}
	for row := range strings.Lines(text) {
		row, _, _ = strings.Cut(row, "#")
		if name, value, ok := cutVariable(strings.TrimPrefix(strings.TrimSpace(row), "export ")); ok {
			variables[name] = value
		}
	}
	return variables
}

// Or returns these variables, and the inherited ones that they don't set.
func (v Variables) Or(inherited Variables) Variables {
	return func(name string) (string, bool) {
		if value, set := v(name); set {
			return value, true
		}
		return inherited(name)
	}
}

// inherited looks up a variable that a line gets without its crontab. BusyBox doesn't use PAM.
func (l Linter) inherited(name string) (string, bool) {
	if l.BusyBox {
		return "", false
	}
	value, set := l.Environment[name]
	return value, set
}

// inheritedBy is inherited for the line of a job.
func (l Linter) inheritedBy(j job) Variables {
	if j.skipsPAM {
		return func(string) (string, bool) { return "", false }
	}
	return l.inherited
}

// mayReadProfile reports whether the line's shell may first run a file, which could set any variable.
func (c *checker) mayReadProfile(l line) bool {
	shell := path.Base(cmp.Or(l.variables["SHELL"], "sh"))
	if shell == "bash" {
		_, set := Variables(l.lookup).Or(c.inherited)("BASH_ENV")
		return set
	}
	return !among("sh dash ash ksh mksh", shell)
}
