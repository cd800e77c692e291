package lint

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/dlock/dlock/internal/text"
)

const (
	// cronPath is cronie's default, which includes that of Debian's cron.
	cronPath = "/usr/bin:/bin:/usr/sbin:/sbin"
	// daemonPath is what init systems and containers usually give to BusyBox's crond, whose jobs inherit it.
	daemonPath = "/usr/local/sbin:/usr/local/bin:" + cronPath
)

// presence says whether something exists, such as the program or the user of a line.
type presence int

const (
	absent presence = iota
	mayExist
	present
)

// find looks for a program as a line with these variables would.
func (l Linter) find(program string, v Variables) presence {
	if l.Stat == nil || !Known(program) {
		return mayExist
	}
	if strings.Contains(program, "/") {
		return l.findFile(program)
	}
	best := absent
	for dir := range strings.SplitSeq(l.searchPath(v), ":") {
		if !strings.HasPrefix(dir, "$") { // cron doesn't expand the $PATH in PATH=/opt/bin:$PATH
			best = max(best, l.findFile(path.Join(dir, program)))
		}
	}
	return best
}

// isNoProgram reports false if a word is the name of a program in one of the usual directories.
func (l Linter) isNoProgram(word string) bool {
	return l.find(word, Variables(anyVariables).with("PATH", daemonPath)) != present
}

func (l Linter) searchPath(v Variables) string {
	if dirs, set := v("PATH"); set {
		return dirs
	}
	if l.BusyBox {
		return daemonPath
	}
	if dirs, set := l.inherited("PATH"); set {
		return dirs + ":" + cronPath // releases of Ubuntu differ in which of the two they use
	}
	return cronPath
}

func (l Linter) findFile(file string) presence {
	if !Known(file) || !path.IsAbs(file) || strings.ContainsAny(file, wildcards) {
		return mayExist
	}
	info, err := l.Stat(file)
	switch {
	case errors.Is(err, fs.ErrPermission): // the line may be another user's
		return mayExist
	case err != nil, info.IsDir(), info.Mode()&0o111 == 0:
		return absent
	}
	return present
}

// pathProblem warns if this host's cron won't find the dlock that a line calls.
func (c *checker) pathProblem(l line, j job, dlock call) Problem {
	program := dlock.args[0]
	pathUnknown := !path.IsAbs(program) && c.mayReadProfile(l)
	if j.anyHost || pathUnknown || c.find(program, dlock.variables) != absent {
		return Problem{}
	}
	p := Problem{Text: "cron won't find dlock, because it isn't in the line's PATH", Hint: "write dlock's full path in the line"}
	if path.IsAbs(program) {
		p.Text = "cron won't find dlock, because there is no such program at the path in the line"
	}
	if self, err := os.Executable(); err == nil {
		p.Hint += ": " + text.Safe(text.ShellQuote(self))
	}
	return p
}

// missingNameProblem warns if the lock name was probably meant as the command.
func (c *checker) missingNameProblem(run Run, v Variables) Problem {
	suspicious := run.NameAfterDash || path.IsAbs(run.Name) // a job may well be named after a program
	if suspicious && (c.find(run.Name, v) == present || strings.HasPrefix(run.Name, "./")) {
		return run.NameDoubt
	}
	return Problem{}
}
