package lint

import (
	"cmp"
	"context"
	"path"
	"path/filepath"
	"strings"
)

// Environment returns the variables of /etc/environment, which PAM gives to cron's jobs.
func (h Host) Environment() (map[string]string, error) {
	file := filepath.Join(h.Etc, "environment")
	t, err := h.inTime(file, func(context.Context) (Table, error) { return readFile(file) })
	if err != nil && !isAbsent(err) {
		return nil, err
	}
	variables := map[string]string{}
	for row := range strings.Lines(t.Text) {
		row, _, _ = strings.Cut(row, "#")
		if name, value, ok := cutVariable(strings.TrimPrefix(strings.TrimSpace(row), "export ")); ok {
			variables[name] = value
		}
	}
	return variables, nil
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

// mayReadProfile reports whether the line's shell may first run a file, which could set any variable.
func (c *checker) mayReadProfile(l line) bool {
	shell := path.Base(cmp.Or(l.variables["SHELL"], "sh"))
	if shell == "bash" {
		_, set := Variables(l.lookup).Or(c.inherited)("BASH_ENV")
		return set
	}
	return !among("sh dash ash ksh mksh", shell)
}
