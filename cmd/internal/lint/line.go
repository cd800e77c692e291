package lint

import (
	"cmp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// longestLine bounds the time and the memory for one line. Most crons stop at 1,000 bytes.
const longestLine = 8 << 10

// checkLine reports whether the line is the user's, and calls dlock.
func (c *checker) checkLine(t Table, l line, j job) bool {
	column := t.columnProblem(l.rest)
	isOthers := t.Format == SystemFormat && !t.allUsers && j.user != t.Owner
	form := l.formProblem(j.at.schedule != "")
	switch {
	case isOthers && column.Text == "":
		return false
	case t.unread.Text != "":
		form, column = t.unread, Problem{}
	case column.Text == "" && len(l.rest) <= longestLine:
		return c.checkCommand(t, l, j, form)
	}
	mentioned := l.mentionsDlock(l.text)
	if mentioned {
		c.add(j, form, column)
	}
	return mentioned
}

// checkCommand reports whether the command of a line calls dlock. If so, form is a finding too.
func (c *checker) checkCommand(t Table, l line, j job, form Problem) bool {
	_, text := t.cutUser(l.rest)
	s := c.read(l, text)
	if s.script == nil && t.Format == EitherFormat && j.user != "" { // the first word may not be a user after all
		s = c.read(l, l.rest)
	}
	own := slices.DeleteFunc(slices.Clone(s.calls), func(c call) bool { return c.program() != "dlock" })
	// With too few time fields, the schedule or the user has swallowed the start of the command.
	mentioned := l.mentionsDlock(l.schedule+" "+strings.TrimSuffix(l.rest, text)+s.code) && (s.cut || !onlyPrint(s.calls))
	mentioned = mentioned || (t.Format == EitherFormat && j.user == "dlock") // it may be the program after all
	if len(s.calls) > 0 && t.mayBeArgument(j.user, s.calls[0]) {
		mentioned = mentioned || own[0].looksInstalled()
		own = own[1:]
	}
	if len(own) == 0 && !mentioned {
		return false
	}
	before := len(c.Findings)
	c.add(j, form)
	if s.broken != nil {
		c.add(j, s.broken.problem("the line", "set SHELL=/bin/bash above it", s.cut))
	}
	if s.script == nil && runWord().MatchString(l.rest) {
		c.Jobs++
	}
	for _, call := range own {
		c.checkCall(l, j, call, s.cut)
	}
	found := c.Findings[before:]
	switch {
	case s.cut && !slices.ContainsFunc(found, func(f Finding) bool { return f.Hint == cutHint }):
		p := Problem{Text: cutText + ", and passes the rest as its input", Hint: cutHint}
		if len(own) == 0 && !l.mentionsDlock(s.command) {
			p.Text = cutText + ", before it gets to dlock"
		}
		c.add(j, p)
	case len(own) == 0 && len(found) == 0:
		c.add(j, Unchecked)
	}
	return true
}

// shellLine is a command as its shell gets it.
type shellLine struct {
	command string
	cut     bool   // cron has removed something other than a comment
	code    string // the line without its comment
	script  *syntax.File
	broken  *syntaxError
	calls   []call
}

func (c *checker) read(l line, text string) (s shellLine) {
	shell := cmp.Or(l.variables["SHELL"], "/bin/sh")
	s.code = text
	s.command, s.cut = l.shellCommand(text)
	s.script, s.broken = c.parse(shell, s.command)
	if s.script == nil {
		return s
	}
	valid := strings.ToValidUTF8(s.command, "_") // as the parser has seen it
	if end := s.script.End().Offset(); strings.Contains(valid[end:], "#") {
		s.code = valid[:end]
		s.cut = false
	}
	_, knownShell := dialectOf(shell)
	s.calls = callsOf(s.script, l.lookup, l.setting, position{conditional: !knownShell})
	return s
}

var (
	runWord   = lazyRegexp(`\s(run|exec)\s`)
	plainName = lazyRegexp(`^[\pL\pN_][\pL\pN_./-]*(:[\pL\pN_.-]+)*$`)
)

// parseCall reads a call of dlock with the parser of its subcommand.
func (c *checker) parseCall(call call) (run Run, isRun bool, refusal Problem) {
	if run, isRun = c.ParseRun(call.args[1:], call.variables); isRun {
		return run, true, Rejection(run.Rejected)
	}
	return run, false, c.ParseOther(call.args[1:], call.variables)
}

// checkCall checks one call of dlock. j is the job of its line.
func (c *checker) checkCall(l line, j job, call call, cut bool) {
	run, isRun, refusal := c.parseCall(call)
	if isRun {
		c.Jobs++
	}
	if plainName().MatchString(run.Name) {
		j.at.lock = run.Name
	}
	if refusal.IsError() && cut {
		refusal.Text += ", and " + cutText
		refusal.Hint = cutHint
	}
	c.add(j, c.pathProblem(l, j, call))
	if !isRun || refusal.IsError() {
		c.add(j, refusal)
		return
	}
	j.Run = run
	j.position = call.position
	j.setting = call.setting.with(j.user)
	if j.hasSchedules() {
		j.mismatch = j.Period.StartedAt(j.starts)
	}
	maySetQuiet := (l.variables["DLOCK_QUIET"] != "" && !l.busyBox) || strings.Contains(l.rest, "DLOCK_QUIET")
	j.Quiet = j.Quiet || (j.QuietUnknown && maySetQuiet)
	if l.endsInCR && len(j.Command) == 1 && strings.HasSuffix(l.rest, "-- "+j.Command[0]) {
		c.add(j, Problem{"the command's name ends in a carriage return, so it won't be found", lineEndHint, badSyntax})
	}
	c.add(j, c.missingNameProblem(run, call.variables))
	c.add(j, c.problemsOf(j)...)
	c.expect(l, j, call.variables)
}

// formProblem says why the rules may miss the mistakes of a line.
func (l line) formProblem(validSchedule bool) Problem {
	switch {
	case len(l.rest) > longestLine:
		return Problem{Text: "the line is too long to check", Hint: "move the command into a script"}
	case strings.Contains(l.schedule+l.rest, noBreakSpace):
		return Problem{Text: "the line has a non-breaking space, which doesn't separate words", Hint: "retype its spaces"}
	case strings.HasPrefix(l.rest, "*"):
		return Problem{Text: "the line has more than five time fields, which most crons don't support", Hint: "leave out seconds and years"}
	case strings.HasSuffix(l.rest, ` \`):
		return Problem{Text: "the line ends in a backslash, but most crons don't continue lines", Hint: "put the whole job on one line"}
	case !validSchedule && !strings.Contains(l.schedule, "~"): // with ~, cronie picks a random time
		return Problem{Text: "the line has no schedule that dlock understands, so it is not fully checked", Hint: "start it with five time fields, such as 0 2 * * 1-5"}
	}
	return Problem{}
}
