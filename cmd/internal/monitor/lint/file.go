package lint

import (
	"strings"

	"github.com/dlock/dlock/engine/target"
)

const lineEndHint = `convert the file: perl -pi -e 's/\r\n?/\n/g' FILE`

// savingProblems returns what cron may dislike about the way the file was saved. They are only warnings, since crons
// differ, and a deployment may still convert the file.
func (t Table) savingProblems() (found []Finding) {
	add := func(offset int, p Problem) {
		found = append(found, Finding{File: t.Name, Line: 1 + strings.Count(t.Text[:offset], "\n"), Problem: p})
	}
	if t.unsafe.Text != "" {
		add(0, t.unsafe.riskIf(true, ignoredFile))
	}
	if strings.HasPrefix(t.Text, byteOrderMark) {
		add(0, Problem{Text: "the file starts with a byte order mark (BOM), which cron takes as part of this line", Hint: "save the file as UTF-8 without a BOM", risk: ignoredFile})
	}
	if i := strings.IndexByte(t.Text, '\r'); i >= 0 {
		add(i, Problem{Text: "the file has Windows line endings (CRLF), and cron passes each carriage return on to the command", Hint: lineEndHint})
	}
	if t.hasUserColumn() && t.isTooLong() {
		add(0, Problem{Text: "the file has more than 10,000 lines, so Debian's cron ignores it", Hint: "split it into several files"}.riskIf(t.system.isDebian, ignoredFile))
	}
	return found
}

var dlockVariable = lazyRegexp(`^DLOCK_[A-Z\d_]+$`)

// pathVariables are dlock's variables that name a file.
const pathVariables = "DLOCK_BACKEND_FILE DLOCK_DEBUG_LOG"

// serviceVariables name a lock service.
const serviceVariables = "DLOCK_BACKEND DLOCK_BACKEND_FILE"

// variableProblem warns about a setting that doesn't reach dlock as the user meant it.
func (l line) variableProblem() Problem {
	needsShell := strings.IndexAny(l.variables[l.variable], "$~") == 0
	switch {
	case l.variable == "DLOCK_BACKEND_FILE" && l.variables[l.variable] == target.MachineFile: // dlock reads that anyway
	case l.busyBox && dlockVariable().MatchString(l.variable):
		return Problem{
			Text: "BusyBox's crond doesn't pass " + l.variable + " on to jobs",
			Hint: "set it in each line instead: " + l.variable + "=VALUE dlock run …",
		}.riskIf(among(serviceVariables+" DLOCK_NAMESPACE", l.variable), wrongService)
	case needsShell && among(pathVariables, l.variable):
		return Problem{Text: "most crons don't expand $ or ~ in " + l.variable + ", so dlock won't find the file", Hint: "write the full path, starting with /"}
	}
	return Problem{}
}
