package lint

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"mvdan.cc/sh/v3/syntax"
)

// Start is a call of dlock run in one of this host's crontabs.
type Start struct {
	Position string // FILE:LINE
	User     string
	Ignored  string // why cron doesn't read its file, or ""
	Periodic bool
	Command  string // as cron passes it to the shell
	Input    string // what follows a %

	variables   map[string]string
	script      *syntax.File
	call        call
	writtenName string
	hasOtherRun bool // the line calls dlock run more than once
	hasReturn   bool // it has a Windows line ending
}

// Starts are all calls of dlock run on a host.
type Starts []Start

// Starts reads the tables of a host.
func (l Linter) Starts(h Host, tables ...Table) (all Starts) {
	isDebian := h.system().isDebian
	for _, t := range tables {
		t.noExemptions = true // cron still runs those lines
		for ln := range t.lines(l.BusyBox) {
			all = append(all, l.startsOf(t, ln, isDebian)...)
		}
	}
	return all
}

// Of returns the calls that run the job with this name. If there are none, it returns those whose name may expand to it.
func (all Starts) Of(name string) Starts {
	if sure := all.Where(func(s Start) bool { return s.writtenName == name }); len(sure) > 0 {
		return sure
	}
	return all.Where(func(s Start) bool { return mayExpandTo(s.writtenName, name) })
}

// Where returns the starts that match.
func (all Starts) Where(matches func(Start) bool) Starts {
	return slices.DeleteFunc(slices.Clone(all), func(s Start) bool { return !matches(s) })
}

// Names returns the names that are known, and safe to print.
func (all Starts) Names() (names []string) {
	for _, s := range all {
		if plainName().MatchString(s.writtenName) {
			names = append(names, s.writtenName)
		}
	}
	return names
}

func (l Linter) startsOf(t Table, ln line, isDebian bool) (starts []Start) {
	if ln.variable != "" || len(ln.rest) > longestLine || ln.expandsTooFar {
		return nil
	}
	user, written := t.cutUser(ln.rest)
	s := Start{Position: t.jobAt(ln).at.Position(), User: user, Ignored: cmp.Or(t.unread.Text, t.unsafe.Text)}
	s.Command, s.Input, _ = ln.asCronPasses(written, isDebian)
	s.hasReturn = strings.HasSuffix(ln.raw, "\r")
	if s.script, _ = l.parse(cmp.Or(ln.variables["SHELL"], "/bin/sh"), withValidBytes(s.Command)); s.script == nil {
		return nil
	}
	for _, c := range callsOf(s.script, ln.lookup, ln.setting, position{}) {
		if c.program() != "dlock" {
			continue
		}
		if run, isRun := l.ParseRun(c.args[1:], c.variables); isRun {
			s.call, s.variables = c, maps.Clone(ln.variables)
			s.Periodic, s.writtenName = run.Periodic || run.Flags == nil, run.WrittenName // without flags, the gate finds out
			starts = append(starts, s)
		}
	}
	for i := range starts {
		starts[i].hasOtherRun = len(starts) > 1
	}
	return starts
}

// withValidBytes replaces each byte that isn't UTF-8, so that the parser's offsets also fit the command as it is.
func withValidBytes(command string) string {
	valid := []byte(command)
	for i, r := range command {
		if r == utf8.RuneError && !strings.HasPrefix(command[i:], string(utf8.RuneError)) {
			valid[i] = '_'
		}
	}
	return string(valid)
}

func mayExpandTo(written, name string) bool {
	parts := strings.Split(strings.ReplaceAll(written, unknownWords, unknownText), unknownText)
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(part)
	}
	matches, _ := regexp.MatchString("^"+strings.Join(parts, ".*")+"$", name)
	return matches
}
