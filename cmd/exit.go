package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/cmd/internal/job/session"
	"github.com/dlock/dlock/cmd/internal/mistakes"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/engine/target"
	"github.com/dlock/dlock/renew/held"
	"github.com/dlock/dlock/runner"
)

// dlock's own exit codes, from sysexits.h and the shell where they have one.
const (
	exitUsage       = 64
	exitUnavailable = session.ExitUnavailable // 69
	exitInternal    = session.ExitInternal    // 70
	exitBusy        = 75
	exitLost        = session.ExitLost // 76
	exitDenied      = 77
	exitMaxRun      = session.ExitMaxRun // 124
)

// The exit codes of each subcommand, for its help.
const (
	commonExitCodes = usageExitCode + failureExitCodes
	takingExitCodes = usageExitCode + ", or the holders use a different --slots value" + failureExitCodes
	usageExitCode   = `
  64   usage error`
	failureExitCodes = `
  69   the lock service is unreachable or failing
  70   internal error in dlock; please report it`
	busyExitCode = `
  75   busy: the lock was not acquired in time (choose another code with -E)`
	expiredExitCode = `
  76   lost: the lock has expired or was released`
	deniedExitCode = `
  77   permission denied by the lock service`

	runExitCodes = `Exit codes:
  the exit code of COMMAND, or 128+n if signal n ended it` + takingExitCodes + busyExitCode + `
  76   lost: the lock was lost, a newer run used --replace or --supersede, or a
       higher --sequence has started` + deniedExitCode + `
  124  timed out (--max-run)
  126  COMMAND is not executable
  127  COMMAND was not found
COMMAND may use the same codes. To tell them apart, use --report.`
	acquireExitCodes = `Exit codes:
  0    acquired` + takingExitCodes + busyExitCode + `
  76   lost: the lock was lost before its token was printed, a newer run used
       --replace or --supersede, or a higher --sequence has started` + deniedExitCode
	renewExitCodes = `Exit codes:
  0    done` + commonExitCodes + expiredExitCode + deniedExitCode
	releaseExitCodes = `Exit codes:
  0    done` + commonExitCodes + `
  75   with --wait: the holder still has the lock` + expiredExitCode + deniedExitCode
	benchExitCodes = `Exit codes:
  0    measured
  1    two holders at once, or a fencing token that did not grow` + commonExitCodes + deniedExitCode
	inspectExitCodes = `Exit codes:
  0    shown; with --quiet: held
  1    with --quiet: free; with --check: something needs attention;
       with --notify: the message was not delivered` + commonExitCodes + deniedExitCode
	doctorExitCodes = `Exit codes:
  0    nothing is wrong
  1    with --strict: there are warnings` + commonExitCodes
)

// reserved lists the codes that -E and --skipped-exit-code refuse because they have another meaning.
var reserved = []int{exitUsage, exitUnavailable, exitInternal, exitLost, exitDenied, exitMaxRun, 126, 127}

// exitError ends dlock with a code, after one line and a hint for the user.
type exitError struct {
	code    int
	lock    string
	msg     string // empty if there is nothing to say, or it was printed before
	hint    string
	routine bool // not an error: --quiet hides it
	die     syscall.Signal

	urgent  bool              // a period may be missed: neither --quiet nor exit code 0 hides it
	refusal *schedule.Refusal // what a busy lock means for a periodic job's period; nil if unknown

	outcome string // for --report; empty if the exit code determines it
	logged  string // replaces msg in the debug log, if it is set
}

// Error returns the message.
func (e *exitError) Error() string { return e.msg }

// named adds the name of the lock to an error, except to usage errors.
func (a *app) named(lock string, err error) error {
	if err == nil {
		return nil
	}
	e := *a.explain(lock, err)
	if e.lock == "" && e.code != exitUsage {
		e.lock = lock
	}
	return &e
}

func usageError(format string, args ...any) error {
	return &exitError{code: exitUsage, msg: fmt.Sprintf(format, args...)}
}

// exitCode prints err and returns its exit code.
func (a *app) exitCode(err error) int {
	if err == nil {
		return 0
	}
	e := a.explain("", err)
	a.debug.logFailure(e)
	switch {
	case e.urgent && e.code == 0:
		a.ui.Warn(e.lock, "%s", e.msg)
	case e.msg == "" || e.routine && !e.urgent && a.ui.Quiet:
	case e.code == 0: // busy, with --busy-exit-code 0
		a.ui.Progress(e.lock, "%s", e.msg)
	default:
		a.ui.Fail(e.lock, e.msg, e.hint)
	}
	if e.die != 0 {
		a.endDebugLog(e.code)
		a.ui.Flush()
		runner.Die(e.die)
	}
	return e.code
}

// explain maps every error to an exit code and a hint, and nil to nil.
func (a *app) explain(lock string, err error) *exitError {
	if err == nil {
		return nil
	}
	var (
		exit     *exitError
		mistake  *mistakes.Error
		stopped  *interrupt.SignalError
		start    *runner.StartError
		early    *held.EarlyLossError
		busy     *backend.BusyError
		outdated *schedule.OutdatedError
		slots    otherSlotsError
		e        = &exitError{lock: lock, msg: strings.TrimPrefix(err.Error(), backend.ErrInvalid.Error()+": ")}
	)
	switch {
	case errors.As(err, &exit):
		return exit
	case errors.As(err, &mistake):
		return &exitError{code: cmp.Or(mistake.Code, exitUsage), lock: mistake.Lock, msg: mistake.Msg, hint: mistake.Hint}
	case errors.As(err, new(target.SettingError)):
		return &exitError{code: exitUsage, msg: err.Error()}
	case errors.As(err, new(target.NoDefaultError)):
		e.code = exitUnavailable
	case errors.As(err, &stopped):
		return &exitError{code: 128 + int(stopped.Signal), lock: lock, msg: stopped.Reason, die: signalToReraise(stopped.Signal), outcome: outcomeSignal}
	case errors.As(err, &start):
		e.code, e.hint = start.Code, mistakes.StartHint(start)
		e.logged = describeStartError(start)
	case errors.As(err, &early):
		e.code, e.msg = exitLost, "lost before the command started: "+e.msg
	case errors.As(err, &outdated):
		return a.outdated(lock, outdated)
	case errors.As(err, &busy):
		return a.busy(lock, busy, exitBusy)
	case errors.Is(err, backend.ErrLost), errors.Is(err, backend.ErrRevoked):
		e.code = exitLost
	case errors.Is(err, backend.ErrRunning):
		e.code, e.hint = exitUsage, "to stop that process and free the lock: "+a.settings.suggest("release --force", lock)
	case errors.Is(err, backend.ErrNewerFormat):
		e.code, e.hint = exitUnavailable, "compare the hosts that use this lock: dlock version"
	case a.settings.path() != "" && errors.Is(err, backend.ErrDenied): // doctor would check another place
		e.code = exitDenied
	case a.settings.path() != "" && errors.Is(err, backend.ErrUnavailable):
		e.code = exitUnavailable
	case errors.Is(err, backend.ErrDenied) && errors.Is(err, fs.ErrPermission) && lock != "": // other locks' files may be fine
		e.code, e.hint = exitDenied, "for details: "+a.settings.suggest("doctor", lock)
	case errors.Is(err, backend.ErrDenied):
		e.code, e.hint = exitDenied, "for details: "+a.settings.suggest("doctor")
	case errors.As(err, &slots):
		e.code, e.hint = exitUsage, a.settings.otherSlotsHint(lock, slots.CurrentSlots())
	case errors.Is(err, backend.ErrInvalid), errors.Is(err, backend.ErrUnsupported):
		e.code = exitUsage
	case errors.Is(err, backend.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		e.code, e.hint = exitUnavailable, "for details: "+a.settings.suggest("doctor")
	case errors.As(err, new(*fs.PathError)): // such as a full disk behind standard output
		e.code = exitUnavailable
	default:
		e.code = exitInternal
	}
	return e
}

// busy returns the error for a lock that others hold.
func (a *app) busy(lock string, busy *backend.BusyError, code int) *exitError {
	e := &exitError{
		code: code, lock: lock, routine: true, outcome: outcomeBusy, msg: "busy: " + status.DescribeHolders(busy.Holders, busy.Ahead),
		hint: "wait for it with -w 5m; for details: " + a.settings.inspectBusy(lock, busy),
	}
	for _, h := range busy.Holders {
		if schedule.IsPause(h.Owner) {
			e.hint = a.settings.resumeHint(lock)
		}
		if status.Stuck(h) {
			e.hint = fmt.Sprintf("the holder is suspended. Resume it with: kill -CONT %d", h.Owner.PID)
		}
	}
	return e
}

// signalToReraise returns the signal that must end dlock itself after Ctrl-C in a terminal, so that a shell
// loop around dlock ends as well.
func signalToReraise(sig syscall.Signal) syscall.Signal {
	if (sig == syscall.SIGINT || sig == syscall.SIGQUIT) && runner.InForeground() {
		return sig
	}
	return 0
}
