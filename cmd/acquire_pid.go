package cmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/background"
	"github.com/dlock/dlock/internal/owner"
	"github.com/dlock/dlock/internal/session"
	"github.com/dlock/dlock/runner"
)

// acquireFor takes the lock for an existing process. A background process does the work, because it must outlive
// this one.
func (a *app) acquireFor(o *acquireOptions) error {
	signals := runner.Subscribe()
	if background.Started() {
		return a.keep(o, signals)
	}
	process, err := runner.FindProcess(int(o.pid))
	if err != nil {
		return &exitError{code: exitUsage, msg: "--pid: " + err.Error(), hint: "in a script, write: dlock acquire --pid $$ NAME"}
	}
	code, err := background.Start(process, signals)
	if err != nil {
		return a.named(o.name, err)
	}
	return &exitError{code: code} // the background process has printed the reason
}

// keep is the work of the background process.
func (a *app) keep(o *acquireOptions, signals *runner.Signals) error {
	link, err := background.Connect()
	if err != nil {
		return usageError("%v", err)
	}
	code := a.exitCode(a.named(o.name, a.keepLock(o, link, signals)))
	a.ui.flush()
	_ = link.Detach(code)
	return &exitError{code: code}
}

// keepLock takes the lock and keeps it until the process of the link has ended.
func (a *app) keepLock(o *acquireOptions, link *background.Link, signals *runner.Signals) error {
	guard := runner.StartGuard()
	defer guard.Close()
	b, err := a.open()
	if err != nil {
		return err
	}
	defer closeService(b)
	req := o.request(o.name, owner.Of(link.Process, o.reason), o.grace)
	if err := o.checkLimits(b.Limits(), req); err != nil {
		return err
	}
	signals.Await()
	if err := guard.Await(); err != nil {
		return err
	}
	run := &runOptions{lockFlags: o.lockFlags, name: o.name, grace: o.grace, maxRun: o.maxRun, onLost: "kill"}
	events := &runEvents{ui: a.ui, opts: run}
	locks, err := a.takeForJob(b, []backend.Request{req}, run, signals, events)
	if err != nil {
		return err
	}
	out, err := session.Run(a.sessionLocks(b, locks), session.Job{
		Process: link.Process, Signals: signals, Guard: guard, Grace: time.Duration(o.grace), MaxRun: time.Duration(o.maxRun),
		Started: func(*runner.Command) error {
			if err := a.printGrant(o, locks[0].Grant()); err != nil {
				return &exitError{code: exitUnavailable, msg: fmt.Sprintf("cannot print the token, so the lock was released: %v", err)}
			}
			a.ui.flush()
			a.ui.out = link.Stderr()
			return link.Detach(0)
		},
	}, events)
	if errors.Is(err, runner.ErrNoProcess) {
		return usageError("--pid: %v", err)
	} else if err != nil {
		return err
	}
	return &exitError{code: out.ExitCode()}
}
