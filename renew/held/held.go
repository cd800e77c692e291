// Package held keeps locks that a service has granted. A Lock renews its lease from the moment of the grant, reports
// its loss, and is always released within a time limit.
package held

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/backend/request/inflight"
	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/debuglog"
	"github.com/dlock/dlock/renew"
)

// ErrReleased is the cause of a Lock's context if its holder gave the lock up.
var ErrReleased = errors.New("the lock was released")

// EarlyLossError means that a lock was lost before it was used.
type EarlyLossError struct{ Err error }

// Error returns the reason.
func (e *EarlyLossError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *EarlyLossError) Unwrap() error { return e.Err }

// Options say how to keep and release a lock. Most are fields of renew.Config. All may be zero.
type Options struct {
	Name string // for the debug log

	Grace   time.Duration
	Outage  time.Duration
	OnError func(error)
	OnRisk  func(err error, left time.Duration)

	// ForJob gives the release more time if the lease is long; see patience.FinishingJob.
	ForJob bool
}

func (o Options) finishLimit(lease backend.Lease) time.Duration {
	if o.ForJob {
		return retry.Outlast(patience.FinishingJob(o.Outage, lease, o.Grace))
	}
	return retry.Outlast(patience.Finishing(o.Outage))
}

// Lock is a lock that keeps itself until Release, Detach or Stop. Several goroutines may use it at once.
type Lock struct {
	name    string
	hold    backend.Hold
	grant   backend.Grant
	taken   boottime.Instant
	limit   time.Duration // see FinishLimit
	cleanup cleanup.Scope
	keeper  *renew.Keeper
	ctx     context.Context
	end     context.CancelCauseFunc

	loss     atomic.Pointer[renew.Loss]
	onLease  atomic.Pointer[func()]
	renewals atomic.Int64

	releasing sync.Mutex
	released  bool
}

// Keep starts to keep a lock that was just granted. If its lease is already old, Keep renews it first. ctx can cancel
// only that request. The error is an *EarlyLossError, and the lock is then released.
func Keep(ctx context.Context, hold backend.Hold, o Options) (*Lock, error) {
	l := &Lock{name: o.Name, hold: hold, grant: hold.Grant(), taken: boottime.Now(), cleanup: cleanup.From(ctx)}
	debuglog.Event("lock granted", debuglog.Lock(l.name), slog.Uint64("fence", l.grant.Fence), leaseLeft(l.grant.Lease))
	l.limit = o.finishLimit(l.grant.Lease)
	lease, err := fresh(inflight.ForStart(ctx), hold, o.Outage)
	if err != nil {
		kept := max(keptFor(l.grant.Lease), lostLimit)
		l.undo(func(ctx context.Context) error {
			return sendLast(ctx, l.limit, kept, func(ctx context.Context) error { return hold.Release(ctx, nil) })
		})
		return nil, &EarlyLossError{err}
	}
	l.limit = o.finishLimit(lease)
	l.ctx, l.end = context.WithCancelCause(context.Background())
	l.keeper = renew.Keep(withDebugLog(hold, l.name, lease), lease, renew.Config{
		Grace: o.Grace, Outage: o.Outage, Lost: backend.Lost(hold),
		OnLease: l.renewed, OnLoss: l.lost, OnError: o.OnError, OnRisk: o.OnRisk,
	})
	return l, nil
}

// fresh returns the lease of a new lock. It renews a lease that is already old, for example because this process was
// suspended. Even if our lease is over, the service may have kept the lock, and no work depends on it yet.
func fresh(ctx context.Context, hold backend.Hold, outage time.Duration) (backend.Lease, error) {
	lease := hold.Grant().Lease
	if !lease.Ends() || lease.Deadline().Sub(boottime.Now()) >= lease.TTL/2 {
		return lease, nil
	}
	ctx, cancel := retry.WithBudget(ctx, retry.Outlast(patience.Finishing(outage)))
	defer cancel()
	return retry.Await(ctx, retry.AbandonAfter, func() (renewed backend.Lease, err error) {
		err = retry.Do(ctx, retry.Record.Named("renew", ""), func(ctx context.Context) (err error) {
			renewed, err = hold.Renew(ctx)
			return err
		})
		return renewed, err
	})
}

func (l *Lock) lost(loss renew.Loss) {
	debuglog.Event("lock lost", debuglog.Lock(l.name), debuglog.Until("time_to_stop_the_job", loss.Kill), debuglog.Err(loss.Err))
	l.loss.Store(&loss)
	l.end(loss.Err)
}

func (l *Lock) renewed(backend.Lease) {
	l.renewals.Add(1)
	if f := l.onLease.Load(); f != nil {
		(*f)()
	}
}

// OnLease calls f whenever the deadline moves from now on, in either direction. f must not block.
func (l *Lock) OnLease(f func()) { l.onLease.Store(&f) }

// Grant returns the grant with the current lease.
func (l *Lock) Grant() backend.Grant {
	g := l.grant
	g.Lease = l.Lease()
	return g
}

// Lease returns the current lease.
func (l *Lock) Lease() backend.Lease { return l.keeper.Lease() }

// Age returns the time since the grant.
func (l *Lock) Age() time.Duration { return boottime.Now().Sub(l.taken) }

// Renewals returns how often the deadline was moved.
func (l *Lock) Renewals() int64 { return l.renewals.Load() }

// KeepOpen returns the open files that keep a kernel lock.
func (l *Lock) KeepOpen() []*os.File { return backend.KeepOpen(l.hold) }

// Context returns a context that ends when the work must stop. Its cause is the error of Loss, or ErrReleased.
func (l *Lock) Context() context.Context { return l.ctx }

// Loss returns why the lock was lost and how much time is left to stop the work, or nil.
func (l *Lock) Loss() *renew.Loss { return l.loss.Load() }

// Stop ends the renewals without a release, so that somebody else can keep the hold. The error says why the lock was
// lost before. A service reports a loss only once, so the next keeper may not learn of it.
func (l *Lock) Stop() error {
	l.keeper.Stop()
	l.end(ErrReleased)
	if loss := l.Loss(); loss != nil {
		return loss.Err
	}
	return nil
}
