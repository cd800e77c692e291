package lint

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// withInner returns c, and what it starts if it is a wrapper or a shell.
func (c call) withInner() []call {
	all := []call{c}
	for inner, ok := c.unwrap(); ok; inner, ok = c.unwrap() {
		c = inner
		all = append(all, c)
	}
	if text, ok := c.shellText(); ok {
		if script, err := parseAs(syntax.LangBash, text); err == nil {
			s := search{variables: anyVariables, setting: c.setting, exitsOnError: c.shellFlags().exitsOnError} // a login shell reads a profile
			return append(all, s.run(script, c.position)...)
		}
	}
	return all
}

// wrapper is a program that runs the rest of its arguments.
type wrapper struct {
	names      string
	valueFlags string // those whose value may be the next argument
	operands   int    // before the command
}

// userWrappers run their command as another user.
const userWrappers = "sudo doas runuser"

var wrappers = []wrapper{
	{"exec command nohup setsid chronic cronic nocache", "", 0},
	{"nice", "-n --adjustment", 0},
	{"ionice", "-c -n --class --classdata", 0},
	{"chrt taskset", "", 1},
	{"env", "-u -C --unset --chdir", 0},
	{"flock", "-w -E --wait --timeout --conflict-exit-code", 1},
	{"stdbuf", "-i -o -e", 0},
	{userWrappers, "-u -g --user --group", 0},
	{"systemd-cat", "-t -p --identifier --priority", 0},
	{"time", "-f -o --format --output", 0},
	{"timeout", "-k -s --kill-after --signal", 1},
}

func wrapperNamed(name string) (wrapper, bool) {
	for _, w := range wrappers {
		if among(w.names, name) {
			return w, true
		}
	}
	return wrapper{}, false
}

func among(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

// valueFollows reports whether a flag needs the next argument. It may be the last of several letters, as in sudo -iu ann.
func (w wrapper) valueFollows(flag string) bool {
	for i := 1; i < len(flag) && flag[1] != '-'; i++ {
		if among(w.valueFlags, "-"+flag[i:i+1]) {
			return i == len(flag)-1
		}
	}
	return among(w.valueFlags, flag)
}

// startsItsArguments reports false for the forms of a wrapper in which a name follows, and no command.
func (c call) startsItsArguments() bool {
	switch c.program() {
	case "command":
		return len(c.args) < 2 || !among("-v -V -pv", c.args[1])
	case "runuser":
		return slices.ContainsFunc(c.args, func(arg string) bool { return strings.HasPrefix(arg, "-u") || strings.HasPrefix(arg, "--user") })
	}
	return true
}

// unwrap returns the command of a wrapper.
func (c call) unwrap() (inner call, ok bool) {
	w, ok := wrapperNamed(c.program())
	if !ok || !c.startsItsArguments() {
		return inner, false
	}
	if among(userWrappers, c.program()) {
		c.variables = anyVariables
	}
	return c.after(w)
}

// unwrapped returns the command behind all wrappers, which may be c itself.
func (c call) unwrapped() call {
	if inner, ok := c.unwrap(); ok {
		return inner.unwrapped()
	}
	return c
}

// after returns the command that follows the flags and operands of w.
func (c call) after(w wrapper) (inner call, ok bool) {
	for i := 1; i < len(c.args); i++ {
		name, value, assigns := strings.Cut(c.args[i], "=")
		switch {
		case strings.HasPrefix(name, "-"):
			if c.program() == "env" {
				c.variables = anyVariables
			}
			if w.valueFollows(c.args[i]) {
				i++
			}
		case w.operands > 0:
			w.operands--
		case assigns && c.program() != "ssh": // its command is shell code, such as 'dd of=FILE'
			c.variables = c.variables.with(name, value)
		default:
			if c.program() == "env" {
				c.setting = c.setting.with(c.args[1:i]...)
			}
			c.args = c.args[i:]
			return c, true
		}
	}
	return inner, false
}
