package cmd

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/cmd/internal/job/session"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/internal/atomicfile"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/debuglog"
	"github.com/dlock/dlock/internal/secret"
	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/runner"
)

// reportFlags say where to write the summary of a run. The exit code alone is ambiguous, since the command
// may return any code.
type reportFlags struct {
	file string
	fd   count
	to   *os.File // the descriptor; nil for none
}

func (f *reportFlags) addFlags(flags flagSet) {
	f.fd = -1
	flags.StringVar(&f.file, "report", "", "write a JSON summary of the run to `FILE`")
	flags.Var(&f.fd, "report-fd", "write the JSON summary to file descriptor `N`")
	flags.Lookup("report-fd").DefValue = ""
}

func checkReportFlags(flags flagSet) error {
	if flags.Changed("report") && flags.Changed("report-fd") {
		return usageError("--report and --report-fd cannot be combined")
	}
	return nil
}

// open checks that the report can be written, before the lock is taken.
func (f *reportFlags) open(flags flagSet) error {
	switch {
	case flags.Changed("report"):
		if err := atomicfile.Check(f.file); err != nil {
			f.file = "" // do not write to it
			return usageError("--report: %v", err)
		}
	case flags.Changed("report-fd"):
		mode, err := unix.FcntlInt(uintptr(f.fd), unix.F_GETFL, 0)
		if f.fd < 0 || err != nil || mode&unix.O_ACCMODE == unix.O_RDONLY {
			return usageError("--report-fd %d is not an open file descriptor for writing", f.fd)
		}
		if f.fd > 2 {
			unix.CloseOnExec(int(f.fd)) // the command must not get it
		}
		f.to = os.NewFile(uintptr(f.fd), "report")
	}
	return checkReportFlags(flags) // last, so that the file gets this error in place of an earlier result
}

// findReportFlags sets --report and --report-fd from a command line whose parsing has stopped at an earlier flag. The file
// would otherwise keep the result of the last run. args begins before the subcommand.
func findReportFlags(flags flagSet, args []string) {
	set := func(f *pflag.Flag, value string) error {
		switch f.Name {
		case "report", "report-fd":
			return flags.Set(f.Name, value)
		case "path":
			// No name ends the flags. An unknown one would take the command as its value, and that may have its own --report.
			flags.ParseErrorsAllowlist.UnknownFlags = slices.Contains(args, "--")
		}
		return nil
	}
	flags.ParseErrorsAllowlist.UnknownFlags = true
	if flags.ParseAll(args, set) == nil && flags.NArg() > 0 { // it stops at the subcommand
		_ = flags.ParseAll(flags.Args()[1:], set) // the first error is the one to report
	}
}

// The outcomes of a run.
const (
	outcomeOK      = "ok"      // the command returned 0
	outcomeSkipped = "skipped" // the command already ran in this period, see --once-per
	outcomeFailed  = "failed"  // the command returned something else
	outcomeSignal  = "signal"  // a signal ended or stopped the command, or ended dlock before it began
	outcomeBusy    = "busy"    // the lock was not acquired
	outcomeLost    = "lost"    // the lock was lost
	outcomeMaxRun  = "max-run" // --max-run was reached
	outcomeBackend = "backend" // the lock service is unreachable, failing, or denies permission
	outcomeCommand = "command" // the command was not found, or is not executable
	outcomeUsage   = "usage"   // invalid flag, name or URL
	outcomeDefect  = "defect"  // internal error

	outcomeUnfinished = "unfinished" // dlock still runs, or was killed
)

// outcomeOf returns the outcome of a run that ended with e.
func outcomeOf(e *exitError) string {
	if e.outcome != "" {
		return e.outcome
	}
	switch e.code {
	case 0:
		return outcomeOK
	case exitUsage:
		return outcomeUsage
	case exitUnavailable, exitDenied:
		return outcomeBackend
	case exitBusy:
		return outcomeBusy
	case exitLost:
		return outcomeLost
	case exitMaxRun:
		return outcomeMaxRun
	case 126, 127:
		return outcomeCommand
	}
	return outcomeDefect
}

// runSummary is the report of a run, as JSON. Durations are in seconds. Fields that do not apply are left out.
type runSummary struct {
	Outcome  string          `json:"outcome"`
	ExitCode int             `json:"exit_code"` // dlock's own
	Name     string          `json:"name"`
	Backend  *status.Service `json:"backend,omitempty"`
	PID      int             `json:"pid"`
	Started  time.Time       `json:"started_at"`
	Waited   float64         `json:"waited_seconds"`
	*lockSummary
	CommandCode   *int   `json:"command_exit_code,omitempty"`
	CommandSignal string `json:"command_signal,omitempty"`
	PeriodStarted *bool  `json:"period_started,omitempty"` // of a periodic job whose lock was busy
	Message       string `json:"message,omitempty"`

	begun      boottime.Instant
	terminated bool // the command was told to end
}

// lockSummary is the part of a summary that only exists if the lock was acquired.
type lockSummary struct {
	Held     float64       `json:"held_seconds"`
	Fence    uint64        `json:"fence"`
	Token    string        `json:"token"`
	Renewals int64         `json:"renewals"`
	Slot     string        `json:"slot,omitempty"` // the member of --pool
	Also     []alsoSummary `json:"also,omitempty"`

	taken boottime.Instant
}

// alsoSummary describes a lock of --also or --also-shared.
type alsoSummary struct {
	Name  string `json:"name"`
	Mode  string `json:"mode"`
	Fence uint64 `json:"fence"`
	Token string `json:"token"`
}

func newRunSummary(name string) *runSummary {
	return &runSummary{Name: name, PID: os.Getpid(), Started: time.Now().Round(time.Millisecond), begun: boottime.Now()}
}

// acquired records that the locks are held.
func (s *runSummary) acquired(locks []session.Lock) {
	s.lockSummary = &lockSummary{Fence: session.Fence(locks, os.Environ()), Token: locks[0].Grant().Token, taken: boottime.Now()}
	for i, l := range locks {
		if l.Member {
			s.Slot = secret.HideInName(l.Name)
		} else if i > 0 {
			s.Also = append(s.Also, alsoSummary{secret.HideInName(l.Name), l.Mode.String(), l.Grant().Fence, l.Grant().Token})
		}
	}
}

// released records the release of the lock, if it was acquired.
func (s *runSummary) released(renewals int64) {
	if s.lockSummary != nil {
		s.Held, s.Renewals = boottime.Now().Sub(s.taken).Seconds(), renewals
	}
}

// ended records how the command ended.
func (s *runSummary) ended(r runner.Result) {
	s.terminated = r.Terminated
	if r.Signal != 0 {
		s.CommandSignal = signalName(r.Signal)
	} else {
		s.CommandCode = &r.Code
	}
}

// finish records the outcome. A nil error is a success.
func (s *runSummary) finish(e *exitError) {
	if e == nil {
		e = &exitError{}
	}
	s.ExitCode, s.Outcome = e.code, outcomeOf(e)
	if s.Outcome == outcomeOK && s.terminated { // a service needs the exit code 0, but the work may be half done
		s.Outcome = outcomeSignal
	}
	if e.refusal != nil {
		s.PeriodStarted = new(e.refusal.Started != nil)
	}
	s.Message = cmp.Or(e.msg, s.Message)
	until := boottime.Now()
	if s.lockSummary != nil {
		until = s.taken
	}
	s.Waited = until.Sub(s.begun).Seconds()
}

// runWithReport runs the command and writes the report, even after an internal error. If err is set, the options
// are invalid, and it only writes the report.
func (a *app) runWithReport(o *runOptions, err error) (failed error) {
	summary := newRunSummary(o.name)
	defer func() {
		r := recover()
		if r != nil {
			failed = &exitError{code: exitInternal, msg: fmt.Sprint(r)}
		}
		summary.finish(a.explain(o.name, failed))
		if err := a.writeReport(o.report, *summary); err != nil { // the exit code stays, since the command has run
			a.ui.Warn(o.name, "cannot write the report: %v", err)
		}
		if r != nil {
			panic(r)
		}
	}()
	if err == nil {
		a.markUnfinished(o.report, *summary)
		err = a.run(o, summary)
		err = a.named(o.name, err) // --path has its name only now
	}
	if summary.Message != "" {
		debuglog.Event("job skipped or stopped", debuglog.Lock(o.name), slog.String("reason", summary.Message))
	}
	return err
}

// markUnfinished replaces the report of an earlier run, which would pass for this one's if dlock is killed. It creates no file,
// since a script may wait for one. An empty file wouldn't do, because "jq -e" can succeed on it.
func (a *app) markUnfinished(where reportFlags, summary runSummary) {
	if !atomicfile.Replaces(where.file) {
		return
	}
	summary.Outcome = outcomeUnfinished
	summary.ExitCode = -1
	_ = a.writeReport(where, summary) // if the cause lasts, the final report has the same error
}

// writeReport writes the report, if the user has asked for one. It removes an earlier report that it can't replace, as on a
// full disk.
func (a *app) writeReport(where reportFlags, summary runSummary) error {
	if where.file == "" && where.to == nil {
		return nil
	}
	summary.Name = secret.HideInName(summary.Name)
	summary.Message = secret.Hide(summary.Message, a.ui.Args...)
	var line bytes.Buffer
	if err := text.WriteJSON(&line, summary, false); err != nil {
		return err
	}
	if where.to != nil {
		_, err := line.WriteTo(where.to)
		return err
	}
	err := atomicfile.Write(where.file, line.Bytes())
	if err != nil {
		_ = atomicfile.Remove(where.file) // there may be none
	}
	return err
}
