// Package lint finds the dlock run lines of a crontab that lose runs. It runs no part of a line. A false error is worse
// than a missed one, so it skips each rule that needs a value which is only known at run time.
//
// Lines may hold secrets, so a finding contains only schedules, flag names and plain lock names.
package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlock/dlock/internal/locks/schedule"
)

// Linter checks crontabs.
type Linter struct {
	// ParseRun reads the arguments after "dlock". It reports false unless they start a run.
	ParseRun func(args []string, v Variables) (Run, bool)
	ShIsDash bool // on this host
}

// Run is what dlock run makes of a command line. Whatever is unknown has its zero value.
type Run struct {
	Rejected Problem // if it has a text, only Name is set as well

	Name    string
	Place   string // the lock service and the namespace
	PerUser bool   // the same Place may mean other locks for another user
	Command []string

	Periodic     bool
	Cron         string
	Period       schedule.Period // of Cron
	LateUnknown  bool            // Period lacks --max-late or --wait
	QuietUnknown bool            // DLOCK_QUIET is only known at run time

	RetryFailed, Quiet bool
	SkipFails          bool // a skipped start has its own exit code
}

// Problem is an error or a warning, with its fix.
type Problem struct {
	Text, Hint string
	rule       rule // empty for a warning
}

// rule is a kind of error. Alarms store these names.
type rule string

const (
	badSyntax   rule = "syntax"
	badUsage    rule = "usage"
	extraStarts rule = "starts"
	sharedName  rule = "name"
)

// IsError reports whether runs are certainly being lost.
func (p Problem) IsError() bool { return p.rule != "" }

func (p Problem) errorIf(certain bool, r rule) Problem {
	if certain {
		p.rule = r
	}
	return p
}

// Finding is a problem of one line.
type Finding struct {
	Problem
	File string
	Line int

	lock     string // if it is plain
	schedule string // if it is valid
}

// Position returns FILE:LINE.
func (f Finding) Position() string { return fmt.Sprintf("%s:%d", f.File, f.Line) }

// Message returns what follows the position.
func (f Finding) Message() string {
	prefix := "warning: "
	if f.IsError() {
		prefix = "error: "
	}
	if f.lock != "" {
		prefix += f.lock + ": "
	}
	return prefix + f.Text
}

// Mistake identifies an error on every host and at every position: by its rule, and its lock or else its schedule.
func (f Finding) Mistake() string {
	return fmt.Sprintf("%s %.64s", f.rule, cmp.Or(f.lock, f.schedule))
}

// Report is the result of Check.
type Report struct {
	Findings []Finding
	Jobs     int
}

// checker is one call of Check.
type checker struct {
	Linter
	Report
	earlier map[lockKey][]job
}

// Check applies all rules to these tables.
func (l Linter) Check(tables ...Table) Report {
	c := checker{Linter: l, earlier: map[lockKey][]job{}}
	for _, t := range tables {
		before := c.Report
		for line := range t.lines() {
			c.checkLine(t, line)
		}
		if c.Jobs > before.Jobs || (t.Format == EitherFormat && runWords().MatchString(t.Text)) {
			c.Findings = append(c.Findings, t.savingProblems()...)
		}
		slices.SortStableFunc(c.Findings[len(before.Findings):], func(a, b Finding) int { return cmp.Compare(a.Line, b.Line) })
	}
	return c.Report
}

var (
	// runWords recognises dlock's lines where the parser cannot.
	runWords   = lazyRegexp(`(^|[\s/;&|($\x60{"'])(dlock|DLOCK\w*)["'}]*\s+(-.*\s)?(run|exec)\s`)
	plainName  = lazyRegexp(`^[\pL\pN_][\pL\pN_./-]*(:[\pL\pN_.-]+)*$`)
	userColumn = lazyRegexp(`^\w[\w.@-]*\s+[^\s\d&|;<>-]`)
)

// longestLine bounds the time and the memory for one line. Most crons stop at 1,000 bytes.
const longestLine = 8 << 10

func (c *checker) checkLine(t Table, l line) {
	user, text := t.cutUser(l.rest)
	if t.Format == SystemFormat && user != t.Owner {
		return
	}
	j := job{at: Finding{File: t.Name, Line: l.number}, user: user, anyHost: t.Format == EitherFormat}
	var err error
	if j.starts, err = schedule.Cron(l.schedule, time.UTC, 0); err == nil || l.schedule == "@reboot" {
		j.at.schedule = l.schedule
	}
	if l.mentionsRun() {
		c.add(j, l.formProblem(j.at.schedule != ""))
	}
	if len(l.rest) > longestLine {
		return
	}
	shell := cmp.Or(l.variables["SHELL"], "/bin/sh")
	command, cut := shellCommand(text)
	script, broken := c.parse(shell, command)
	if script == nil && t.Format == EitherFormat && user != "" { // the first word may not be a user after all
		command, cut = shellCommand(l.rest)
		script, broken = c.parse(shell, command)
	}
	var jobs []job
	if script != nil {
		_, knownShell := dialectOf(shell)
		jobs = c.jobsAmong(callsOf(script, l.lookup, position{conditional: !knownShell}), j)
	} else if l.mentionsRun() {
		jobs = []job{j}
	}
	c.Jobs += len(jobs)
	if broken != nil && len(jobs) > 0 {
		c.add(j, broken.problem("the line", "set SHELL=/bin/bash above it", cut))
	}
	if cut && len(jobs) == 0 && l.mentionsRun() && !runWords().MatchString(command) {
		c.add(j, Problem{Text: cutText + ", before it gets to dlock", Hint: cutHint})
	}
	maySetQuiet := l.variables["DLOCK_QUIET"] != "" || strings.Contains(l.rest, "DLOCK_QUIET")
	for _, j := range jobs {
		j.Quiet = j.Quiet || (j.QuietUnknown && maySetQuiet)
		if l.endsInCR && len(j.Command) == 1 && strings.HasSuffix(text, "-- "+j.Command[0]) {
			c.add(j, Problem{"the command's name ends in a carriage return, so it won't be found", lineEndHint, badSyntax})
		}
		c.add(j, c.problemsOf(j, cut)...)
	}
}

const noBreakSpace = "\u00a0"

func (l line) mentionsRun() bool {
	return runWords().MatchString(strings.ReplaceAll(l.schedule+" "+l.rest, noBreakSpace, " "))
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

// jobsAmong completes the job of a line for each call of dlock run.
func (c *checker) jobsAmong(calls []call, ofLine job) (jobs []job) {
	for _, call := range calls {
		if call.program() != "dlock" {
			continue
		}
		run, ok := c.ParseRun(call.args[1:], call.variables)
		if !ok {
			continue
		}
		j := ofLine
		j.Run = run
		j.position = call.position
		if plainName().MatchString(run.Name) {
			j.at.lock = run.Name
		}
		jobs = append(jobs, j)
	}
	return jobs
}

func (c *checker) add(j job, problems ...Problem) {
	for _, p := range problems {
		if p.Text != "" {
			j.at.Problem = p
			c.Findings = append(c.Findings, j.at)
		}
	}
}
