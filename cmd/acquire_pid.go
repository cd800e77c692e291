package cmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/job/background"
	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/cmd/internal/job/session"
	"github.com/dlock/dlock/internal/locks"
	"github.com/dlock/dlock/internal/locks/owner"
	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/runner"
)

// acquireFor takes the lock for an existing process. A background process does the work, because it must outlive
// this one.
func (a *app) acquireFor(o *acquireOptions) error {
	signals := runner.Subscribe()
	if background.Started() {
		return a.keep(o, signals)
	}
	process, err := a.findProcess(o)
	if err != nil {
		return err
	}
	return a.named(o.name, a.startKeeper(o, background.Task{Process: process, Subshells: owner.Subshells(process)}, signals))
}

func (a *app) startKeeper(o *acquireOptions, task background.Task, signals *runner.Signals) error {
	if err := a.settings.readInherited(); err != nil {
		return err
	}
	if o.reentrant {
		if reused, err := a.reuseFor(o, task, signals); reused || err != nil {
			return err
		}
	}
	if err := a.checkOldToken(o); err != nil {
		return err
	}
	task.BackendFile = a.settings.piped
	switch code, err := background.Start(task, signals); {
	case err != nil:
		return err
	case code == 128+int(syscall.SIGTERM) && len(task.Subshells) > 0 && !task.Alive():
		return endedEarly(o)
	default:
		return &exitError{code: code} // the background process has printed the reason
	}
}

// readInherited reads a backend file such as /dev/stdin, which the background process does not inherit.
func (s *settings) readInherited() error {
	if !slices.ContainsFunc([]string{"/dev/stdin", "/dev/fd/", "/proc/self/"}, func(p string) bool { return strings.HasPrefix(s.backendFile, p) }) {
		return nil
	}
	url, err := s.readURL(s.backendFile)
	if isUnreadable(err) {
		return usageError("%s: %v", s.backendSource, err)
	}
	if s.piped == nil {
		s.piped = []byte(url)
	}
	return err
}

func endedEarly(o *acquireOptions) error {
	return &exitError{
		code: exitUsage, msg: fmt.Sprintf("--pid: process %d has ended before the lock was taken", int(o.pid)),
		hint: "in a background subshell, write: dlock run " + text.ShellQuote(o.name) + " -- COMMAND",
	}
}

// reuseFor lets the process use the lock of an outer dlock, if there is one, and prints its token.
func (a *app) reuseFor(o *acquireOptions, task background.Task, signals *runner.Signals) (reused bool, err error) {
	service, err := a.service()
	if err != nil {
		return false, err
	}
	defer service.Close()
	req := o.request(o.name, owner.Of(task.Process, o.reason), o.grace)
	var grant backend.Grant
	var outer *backend.Holder
	err = interrupt.Run(signals, func(ctx context.Context) (err error) {
		grant, outer, err = service.ReuseFor(ctx, req, task.Process, task.Subshells)
		return err
	})
	if outer != nil && owner.LeftSession(task.Process, outer.Owner) {
		a.ui.warn(o.name, "this script has left the session of the outer dlock run, which does not wait for it. "+
			"It may outlast the lock; start it with dlock run --reentrant")
	}
	switch {
	case errors.Is(err, locks.ErrNotInJob):
		return false, usageError("--pid: process %d %v", task.Process.PID, err)
	case outer == nil || err != nil:
		return false, a.notAcquired(req, &o.lockFlags, err)
	case o.maxRun > 0:
		a.ui.warn(o.name, "--max-run has no effect, since an outer dlock keeps this lock")
	}
	return true, a.deliver(o, grant)
}

// keep is the work of the background process.
func (a *app) keep(o *acquireOptions, signals *runner.Signals) error {
	link, err := background.Connect()
	if err != nil {
		return usageError("%v", err)
	}
	a.settings.piped = link.BackendFile
	code := a.exitCode(a.named(o.name, a.keepLock(o, link, signals)))
	a.ui.flush()
	_ = link.Detach(code)
	return &exitError{code: code}
}

// keepLock takes the lock and keeps it until the process of the link has ended.
func (a *app) keepLock(o *acquireOptions, link *background.Link, signals *runner.Signals) error {
	guard := a.startGuard(o.name)
	defer guard.Close()
	service, err := a.service()
	if err != nil {
		return err
	}
	defer service.Close()
	if err := a.settings.outage.fitTTL(&o.ttl, o.grace, service.Limits()); err != nil {
		return err
	}
	req := o.request(o.name, owner.Of(link.Process, o.reason), o.grace)
	if err := o.checkLimits(service.Limits(), req); err != nil {
		return err
	}
	signals.Await()
	if err := guard.Await(); err != nil {
		return err
	}
	var requests background.Requests
	var out session.Outcome
	defer func() { requests.Close(out.ReleaseErr) }()
	run := &runOptions{lockFlags: o.lockFlags, name: o.name, grace: o.grace, stop: o.stop, maxRun: o.maxRun, reentrant: o.reentrant, onLost: "kill"}
	events := &runEvents{ui: a.ui, opts: run}
	waiting := a.waitOptions(service.Limits(), &o.lockFlags, events.keep)
	waiting.Subshell = len(link.Subshells) > 0
	waiting.OnToken = func(token string) {
		if err := requests.Listen(token); err != nil {
			a.ui.advise(o.name, "cannot listen for dlock release and --reentrant runs: %v", err)
		}
	}
	taken, err := a.take(service, locks.Plan{Requests: []backend.Request{req}, Waiting: waiting}, &o.lockFlags, signals)
	if err != nil {
		return err
	}
	if taken[0].Grant().Lease.Ends() && owner.EndsContainer(link.Process) {
		a.ui.warn(o.name, "this container may end with the script, and the lock then stays busy for its TTL; start the script with dlock run")
	}
	if run.freeableAfterCrash() {
		a.prepareCrash(guard, service, taken)
	}
	out, err = session.Run(a.sessionLocks(service, taken), session.Job{
		Process: link.Process, Signals: signals, Guard: guard, Grace: time.Duration(o.grace), MaxRun: time.Duration(o.maxRun),
		KillMode: runner.KillMode(o.stop.mode), StopSignal: syscall.Signal(o.stop.signal),
		Started: func(c *runner.Command) error {
			for _, p := range link.Subshells {
				if err := c.Join(p); errors.Is(err, runner.ErrEnding) {
					return runner.ErrNoProcess
				}
			}
			requests.Serve(c)
			if err := a.deliver(o, taken[0].Grant()); err != nil {
				return err
			}
			a.ui.flush()
			a.ui.out = link.Stderr(time.Duration(o.grace))
			return link.Detach(0)
		},
	}, events)
	if errors.Is(err, runner.ErrNoProcess) {
		return endedEarly(o)
	} else if err != nil {
		return err
	}
	return &exitError{code: out.ExitCode()}
}
