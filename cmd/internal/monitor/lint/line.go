package lint

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/dlock/dlock/internal/calendar"
)

// longestLine bounds the time and the memory for one line. Most crons stop at 1,000 bytes.
const longestLine = 8 << 10

// mostExpanded bounds the text that variables add to all lines of a crontab.
const mostExpanded = 4 << 20

var (
	reference = lazyRegexp(`\$\{?(\w+)`)
	runWord   = lazyRegexp(`\s(run|exec)\s`)
	plainName = lazyRegexp(`^[\pL\pN_][\pL\pN_./-]*(:[\pL\pN_.-]+)*$`)
)

// checkLine checks a dlock line. It reports false for other lines, and for those of users that the table doesn't cover.
// j has what all jobs of the line share.
func (c *checker) checkLine(t Table, l line, j job) (callsDlock bool) {
	column := t.columnProblem(l.rest)
	wrongColumn := column.Text != ""
	switch {
	case !wrongColumn && !t.covers(j.user):
		return false
	case t.unread.Text != "":
		return c.explainUnchecked(l, j, t.unread.riskIf(t.system.isDebian || l.busyBox, ignoredFile))
	case wrongColumn, len(l.rest) > longestLine, l.expandsTooFar:
		return c.explainUnchecked(l, j, t.formProblem(l, j), column.riskIf(true, missingUser))
	}
	command := c.readCommand(t, l)
	if len(command.dlockCalls) == 0 && !command.mentionsDlock {
		return false
	}
	before := len(c.Findings)
	c.add(j, t.formProblem(l, j))
	c.checkCommand(l, j, command)
	c.add(j, command.remainingDoubt(l, c.Findings[before:]))
	return true
}

// expansion returns how many bytes the crontab's variables may add to a command.
func expansion(command string, variables map[string]string) (added int) {
	for _, match := range reference().FindAllStringSubmatch(command, longestLine) {
		if n := len(variables[match[1]]); n <= longestValue {
			added += n
		}
	}
	return added
}

// explainUnchecked says why a line can't be checked if it seems to call dlock, and reports whether it does.
func (c *checker) explainUnchecked(l line, j job, reasons ...Problem) (callsDlock bool) {
	if !l.mentionsDlock(l.text) {
		return false
	}
	c.add(j, reasons...)
	return true
}

// formProblem says why the rules may miss the mistakes of a line.
func (t Table) formProblem(l line, j job) Problem {
	isRandom := strings.Contains(l.schedule, "~") // cronie picks a time
	switch {
	case len(l.rest) > longestLine:
		return Problem{Text: "the line is too long to check", Hint: "move the command into a script"}
	case l.expandsTooFar:
		return Problem{Text: "the line is not checked, because the crontab's variables expand to too much text", Hint: "move the command into a script"}
	case strings.Contains(l.schedule+l.rest, noBreakSpace):
		return Problem{Text: "the line has a non-breaking space, which doesn't separate words", Hint: "retype its spaces", risk: garbledLine}
	case strings.HasPrefix(l.rest, "*"):
		return Problem{Text: "the line has more than five time fields, which most crons don't support", Hint: "leave out seconds and years", risk: garbledLine}
	case strings.HasSuffix(l.rest, ` \`):
		return Problem{Text: "the line ends in a backslash, but most crons don't continue lines", Hint: "put the whole job on one line", risk: garbledLine}
	case t.scheduleRefusal(l).Text != "": // that warning says more than the next one
	case j.at.schedule == "" && !isRandom:
		_, err := calendar.Cron(l.schedule, time.UTC, 0)
		if r, ok := errors.AsType[calendar.BackwardRange](err); ok {
			return Problem{Text: "the range " + r.Range + " runs backwards, so Debian's cron skips it", Hint: "write " + r.Forwards, risk: garbledLine}
		}
		return Problem{Text: "the line has no schedule that dlock understands, so it is not fully checked", Hint: scheduleHint}
	}
	return Problem{}
}

// checkCommand checks the shell syntax of a line, and each of its calls of dlock.
func (c *checker) checkCommand(l line, j job, command lineCommand) {
	if command.broken != nil {
		c.add(j, command.broken.problem("the line", "set SHELL=/bin/bash above it", command.cut))
	}
	if !command.parsed && runWord().MatchString(l.rest) {
		c.Jobs++
	}
	for _, call := range command.dlockCalls {
		c.checkCall(l, j, call, command.cut)
	}
}

// remainingDoubt warns of a command that cron cuts off or that lint couldn't follow, unless the line's findings explain that.
func (command lineCommand) remainingDoubt(l line, found []Finding) Problem {
	noCall := len(command.dlockCalls) == 0
	silentCut := command.cut && !slices.ContainsFunc(found, func(f Finding) bool { return f.Hint == cutHint })
	switch {
	case silentCut && noCall && !l.mentionsDlock(command.text):
		return Problem{Text: cutText + ", before it gets to dlock", Hint: cutHint, risk: garbledLine}
	case silentCut:
		return Problem{Text: cutText + ", and passes the rest as its input", Hint: cutHint, risk: garbledLine}
	case noCall && len(found) == 0:
		return Unchecked
	}
	return Problem{}
}

// checkCall checks one call of dlock. cut says whether cron has cut its line off at a %.
func (c *checker) checkCall(l line, j job, call call, cut bool) {
	run, isRun, rejection := c.parseCall(call)
	if isRun {
		c.Jobs++
	}
	if plainName().MatchString(run.Name) {
		j.at.lock = run.Name
	}
	if rejection.IsError() && cut {
		rejection.Text += ", and " + cutText
		rejection.Hint = cutHint
	}
	c.add(j, c.pathProblem(l, j, call), rejection)
	if rejection.IsError() {
		return
	}
	c.add(j, c.serviceProblem(l, j, call).riskIf(true, wrongService))
	if !isRun || run.startsDlock() { // otherwise a --notify belongs to the job's own program
		c.add(j, c.receiverProblem(l, j, call))
	}
	if isRun {
		c.checkRun(l, j.withRun(l, run, call), call.variables)
	}
}

// startsDlock reports whether the job is another call of dlock on the same host, such as a check that runs as a periodic job.
func (r Run) startsDlock() bool {
	return len(r.Command) > 0 && call{args: r.Command, variables: anyVariables}.unwrapped().program() == "dlock"
}

// parseCall reads a call of dlock with the parser of its subcommand.
func (c *checker) parseCall(call call) (run Run, isRun bool, rejection Problem) {
	if run, isRun = c.ParseRun(call.args[1:], call.variables); isRun {
		return run, true, Rejection(run.Rejected)
	}
	return run, false, c.ParseOther(call.args[1:], call.variables)
}

// withRun completes the job of a line with one of its runs.
func (j job) withRun(l line, run Run, call call) job {
	j.Run = run
	j.OtherUser = j.ofOtherUser
	j.position = call.position
	j.mayUsePipefail = l.mayUsePipefail(run.Command)
	j.setting = call.setting.with(j.user)
	if j.hasSchedules() {
		j.mismatch = j.Period.StartedAt(j.starts)
	}
	maySetQuiet := (l.variables["DLOCK_QUIET"] != "" && !l.busyBox) || strings.Contains(l.rest, "DLOCK_QUIET")
	if run.QuietUnknown && maySetQuiet {
		j.Quiet = true
	}
	return j
}

// checkRun applies the rules for a run that dlock accepts, and notes whether a check should expect it to start.
func (c *checker) checkRun(l line, j job, v Variables) {
	endsInProgram := len(j.Command) == 1 && strings.HasSuffix(l.rest, "-- "+j.Command[0])
	if endsInProgram && strings.HasSuffix(l.raw, "\r") {
		c.add(j, Problem{Text: "the command's name ends in a carriage return, so it won't be found", Hint: lineEndHint, rule: badSyntax})
	}
	c.add(j, c.missingNameProblem(j.Run, v))
	c.add(j, c.problemsOf(j)...)
	c.expect(l, j, v)
}
