package cmd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/cmd/internal/job/session"
	"github.com/dlock/dlock/internal/locks"
	"github.com/dlock/dlock/internal/locks/owner"
	"github.com/dlock/dlock/runner"
)

// locksForRun returns the locks under which the command runs. The first one is NAME.
func (a *app) locksForRun(service *locks.Service, o *runOptions, signals *runner.Signals, events *runEvents) ([]locks.Lock, error) {
	if o.token.value != "" {
		return a.borrow(service, o, signals, events)
	}
	if err := a.settings.outage.fitTTL(&o.ttl, o.grace, service.Limits()); err != nil {
		return nil, err
	}
	reqs, limits := o.requests(), service.Limits()
	if err := cmp.Or(o.checkLocks(limits), o.checkLimits(limits, reqs[0])); err != nil {
		return nil, err
	}
	if o.reentrant {
		if reused, err := a.reuse(service, reqs[0], signals, events); reused != nil || err != nil {
			if err == nil {
				err = o.checkInheritedMember()
			}
			if err != nil {
				locks.Undo(reused)
			}
			return reused, a.notAcquired(reqs[0], &o.lockFlags, err)
		}
	}
	defer events.troubles.forgetFailures() // of locks that the wait has given up and taken again
	return a.take(service, locks.Plan{
		Requests: reqs, Waiting: a.waitOptions(limits, &o.lockFlags, events.keep),
		Command: o.command, Schedule: o.oncePer.options, MinHold: time.Duration(o.minHold), Pool: o.pool,
	}, &o.lockFlags, signals)
}

func (o *runOptions) requests() []backend.Request {
	first := o.request(o.name, owner.Self(backend.Run, o.command, o.reason), o.grace)
	reqs := []backend.Request{first}
	add := func(names []string, kind backend.Kind) {
		for _, name := range names {
			req := o.request(name, first.Owner, o.grace)
			req.Mode = backend.Mode{Kind: kind}
			reqs = append(reqs, req)
		}
	}
	add(o.also, backend.Exclusive)
	add(o.alsoShared, backend.Shared)
	return reqs
}

// reuse returns the lock of an outer dlock, or nil.
func (a *app) reuse(service *locks.Service, req backend.Request, signals *runner.Signals, events *runEvents) (reused []locks.Lock, err error) {
	err = interrupt.Run(signals, func(ctx context.Context) error {
		l, found, err := service.Reuse(ctx, req, a.step(req.Name, events))
		if found {
			reused = []locks.Lock{l}
		}
		return err
	})
	return reused, err
}

// borrow returns the lock of --token. Like dlock renew, it keeps the TTL unless the flag --ttl names another.
func (a *app) borrow(service *locks.Service, o *runOptions, signals *runner.Signals, events *runEvents) (_ []locks.Lock, err error) {
	step := a.step(o.name, events)
	if step.TTL, err = a.newTTL(o.ttl, o.ttlSet, o.grace, service.Limits()); err != nil {
		return nil, err
	}
	var l locks.Lock
	err = interrupt.Run(signals, func(ctx context.Context) (err error) {
		l, err = service.Borrow(ctx, o.name, o.token.value, step)
		return err
	})
	if err == nil {
		a.warnShortStep(o.name, l.Lease(), o.grace, service.Limits())
		return []locks.Lock{l}, nil
	}
	locks.Undo([]locks.Lock{l})
	if errors.Is(err, backend.ErrRunning) {
		return nil, &exitError{
			code: exitUsage, lock: o.name, msg: "this token belongs to a dlock run, or to a script that dlock cannot reach from here",
			hint: "inside that run or script, use --reentrant in place of --token",
		}
	}
	return nil, a.tokenFailed(service, o.name, o.token.value, err)
}

// step describes this run to a lock that another dlock has taken.
func (a *app) step(name string, events *runEvents) locks.Step {
	return locks.Step{
		ID: locks.StepID(os.Getpid()), Keep: events.keep(name),
		Unlisted: func(why error) {
			a.ui.warn(name, "dlock release will not wait for this step, since it cannot be stored: %v", why)
		},
	}
}

func (a *app) sessionLocks(service *locks.Service, taken []locks.Lock) session.Locks {
	return session.Locks{List: taken, Namespace: a.settings.namespace, Service: service.Limits()}
}
