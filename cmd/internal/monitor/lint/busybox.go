package lint

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"mvdan.cc/sh/v3/syntax"

	"github.com/dlock/dlock/internal/proc"
)

// DroppedService returns the variable with which the user's crontab names a lock service for this process, if BusyBox's crond
// has started it and has therefore dropped that variable. args come after "dlock". In doubt, it returns "".
func (h Host) DroppedService(args []string, user func() string) (variable, value string) {
	ancestors := proc.Ancestors(os.Getpid())
	i := slices.IndexFunc(ancestors, isCrond)
	if i < 0 {
		return "", ""
	}
	crond := ancestors[i]
	if !isBusyBox(proc.ShortName(crond)) && !CronIsBusyBox() { // this searches PATH, which may hang, so other runs don't get here
		return "", ""
	}
	var t Table // it stays empty if it can't be read
	if dir := crontabDir(proc.Arguments(crond)); dir != "" {
		t, _ = h.inTime(dir, func(context.Context) (Table, error) { return readFile(filepath.Join(dir, user())) })
	}
	if t.Text == "" {
		t, _ = h.personalTable("")
	}
	var started []string
	if i > 0 {
		started = proc.Arguments(ancestors[i-1])
	}
	s := t.serviceOf(args, started)
	return s.variable, s.value
}

func isBusyBox(program string) bool { return strings.HasPrefix(program, "busybox") }

// isCrond also accepts "busybox crond".
func isCrond(pid int) bool {
	name := proc.ShortName(pid)
	return name == "crond" || (isBusyBox(name) && slices.Contains(proc.Arguments(pid), "crond"))
}

// crontabDir returns the directory of "crond -c DIR", or "".
func crontabDir(commandLine []string) string {
	flags := pflag.NewFlagSet("crond", pflag.ContinueOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.StringP("logfile", "L", "", "") // the letters of its value are no flags
	dir := flags.StringP("dir", "c", "", "")
	if flags.Parse(commandLine) != nil || !filepath.IsAbs(*dir) {
		return ""
	}
	return *dir
}

// serviceSetting is a variable that names a lock service. It may be empty.
type serviceSetting struct{ variable, value string }

// serviceOf returns the setting that other crons would certainly pass to dlock, given its arguments and the command line of the
// ancestor that crond has started. If neither shows which line it is, all lines must agree.
func (t Table) serviceOf(args, started []string) serviceSetting {
	var direct, throughAncestor, all []serviceSetting
	for l := range t.lines(true) {
		if l.variable != "" {
			continue
		}
		meant := func(name string) (string, bool) {
			value, set := l.variables[name]
			return value, set
		}
		ofLine := serviceIn(meant)
		all = append(all, ofLine)
		script, err := parseAs(syntax.LangBash, l.rest)
		if err != nil {
			continue
		}
		isStartedLine := len(started) == 3 && started[1] == "-c" && strings.TrimSpace(started[2]) == strings.TrimSpace(l.rest)
		for _, c := range callsOf(script, meant, l.setting, position{}) {
			passed := serviceIn(c.variables)
			if value, _ := c.variables(ofLine.variable); !Known(value) && !dropsVariables().MatchString(l.rest) {
				passed = ofLine // lint doesn't follow variables into "sh -c"
			}
			if c.program() == "dlock" && mayBeArguments(c.args[1:], args) {
				direct = append(direct, passed)
			} else if isStartedLine || c.isProgramOf(started) {
				throughAncestor = append(throughAncestor, passed)
			}
		}
	}
	for _, settings := range [][]serviceSetting{direct, throughAncestor, all} {
		if slices.Contains(settings, serviceSetting{}) {
			break
		}
		if len(settings) > 0 {
			return settings[0]
		}
	}
	return serviceSetting{}
}

var dropsVariables = lazyRegexp(`\b(unset|sudo|doas|su|runuser|env)\s`)

// mayBeArguments compares dlock's written arguments with real ones. It stops at the job's command, and where the shell
// may have made any number of words.
func mayBeArguments(written, args []string) bool {
	for i, word := range written {
		switch {
		case !Known(word):
			return true
		case i == len(args) || word != args[i]:
			return false
		case word == "--" || word == "-c":
			return true
		}
	}
	return len(written) == len(args)
}

// isProgramOf reports whether a process with this command line may be the call. A script follows its interpreter there.
func (c call) isProgramOf(commandLine []string) bool {
	return slices.ContainsFunc(commandLine[:min(2, len(commandLine))], func(word string) bool { return path.Base(word) == c.program() })
}

func serviceIn(v Variables) serviceSetting {
	for name := range strings.FieldsSeq(serviceVariables) {
		if value, _ := v(name); value != "" && Known(value) {
			return serviceSetting{name, value}
		}
	}
	return serviceSetting{}
}
