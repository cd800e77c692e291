package cmd

import (
	"errors"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/renew/held"
)

// maxNamedLocks is the number of locks that get their own line for the same trouble.
const maxNamedLocks = 3

// lockWarnings tracks the warnings about a run's locks, to avoid repeats. An outage hits all of them, and a run may have hundreds.
type lockWarnings struct {
	mu      sync.Mutex
	failing map[string]bool // the locks whose renewals fail
	warned  string          // the lock that the warning about these failures has named, or ""
	ended   bool            // no command is left that a loss would stop
	counts  map[string]int  // of the locks with each trouble
}

func (t *lockWarnings) forgetFailures() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failing, t.warned = nil, ""
}

// keep returns the options for holding a lock. Their callbacks tell the user when renewals fail, when the lock is about to be
// lost, and when renewals work again. Locks that fail at the same time share these messages.
func (r *runEvents) keep(name string) held.Options {
	return held.Options{
		ForJob: true,
		OnError: func(err error) {
			if err != nil {
				r.renewalFailed(name, err)
			} else {
				r.renewedAgain(name)
			}
		},
		OnRisk: func(err error, left time.Duration) { r.atRisk(name, err, left) },
	}
}

func (r *runEvents) renewalFailed(name string, err error) {
	t := &r.lockWarnings
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.failing) == 0 {
		t.failing, t.warned = map[string]bool{}, ""
		r.ui.Detail(name, "cannot renew the lock, retrying: %v", err)
	}
	t.failing[name] = true
}

func (r *runEvents) atRisk(name string, err error, left time.Duration) {
	t := &r.lockWarnings
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.warned != "" || t.ended {
		return
	}
	t.warned = name
	then := "stopping the command"
	if r.opts.onLost == "warn" {
		then = "the lock is lost"
	}
	r.ui.Warn(name, "cannot renew the lock: %v; %s in %s unless a renewal succeeds", err, then, text.Short(left))
}

func (r *runEvents) renewedAgain(name string) {
	t := &r.lockWarnings
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.failing, name)
	switch {
	case len(t.failing) > 0:
	case t.warned != "":
		r.ui.Warn(t.warned, "the lock is renewed again")
	default:
		r.ui.Detail(name, "the lock is renewed again")
	}
}

// shouldReport reports whether one more lock with this trouble gets its own line. One line stands for all the others.
func (r *runEvents) shouldReport(trouble string) bool {
	t := &r.lockWarnings
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	t.counts[trouble]++
	if t.counts[trouble] == maxNamedLocks+1 {
		r.ui.Warn(r.opts.name, "further locks of this run %s", trouble)
	}
	return t.counts[trouble] <= maxNamedLocks
}

// Lost reports the loss of the lock.
func (r *runEvents) Lost(name string, err error) {
	r.lockWarnings.mu.Lock()
	delete(r.lockWarnings.failing, name)
	if r.lockWarnings.warned == name {
		r.lockWarnings.warned = ""
	}
	r.lockWarnings.mu.Unlock()
	then := "the command is being stopped"
	if r.opts.onLost == "warn" {
		then = "the command continues without the lock (--on-lost warn)"
	}
	if r.shouldReport("are lost") {
		r.ui.Fail(name, "lost: "+err.Error()+"; "+then, "")
	}
}

// Finishing ends the warnings that the command will be stopped.
func (r *runEvents) Finishing() {
	r.lockWarnings.mu.Lock()
	defer r.lockWarnings.mu.Unlock()
	r.lockWarnings.ended = true
}

// ReleaseFailed reports a lock that was not released. A lock without a lease is free all the same.
func (r *runEvents) ReleaseFailed(name string, err error, lease backend.Lease) {
	lost, revoked := errors.Is(err, backend.ErrLost), errors.Is(err, backend.ErrRevoked)
	trouble := "could not be released"
	if lost || revoked {
		trouble = "were lost before the command ended"
	}
	switch {
	case !r.shouldReport(trouble):
	case lost:
		r.ui.Warn(name, "the lock was lost before the command ended, so another job may have run at the same time")
	case revoked:
		r.ui.Warn(name, "lost: %v", err)
	case lease.Ends():
		left := lease.Sent.Add(lease.TTL + lease.Extra).Sub(boottime.Now())
		r.ui.Warn(name, "could not be released, and expires in %s: %v", text.Short(max(0, left)), err)
	default:
		r.ui.Warn(name, "the last run could not be recorded: %v", err)
	}
}
