package inflight

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
)

// answerGap is the silence after which a renewal no longer holds up the next one, unless its server is known to be slow.
const answerGap = 250 * time.Millisecond

// Renewals coordinates the renewals of one hold. Package renew repeats a renewal that takes long, and with many locks, these
// repetitions would make the queue of a Limiter ever longer.
type Renewals struct {
	mu     sync.Mutex
	newest *renewal      // nil if it has ended, or if any renewal has succeeded since it began
	lease  backend.Lease // from the successful renewal that was sent last
}

// renewal is one call of Renew.
type renewal struct {
	deadline time.Time     // zero if there is none
	started  chan struct{} // closed when it has left the queue of the Limiter, and began is set
	began    boottime.Instant
	silent   chan struct{} // closed when an answer is overdue
	ended    chan struct{} // closed when lease and err are set
	lease    backend.Lease
	err      error
}

// Renew renews a lease on a connection that was opened after openedAfter, which is zero if any connection will do.
type Renew func(ctx context.Context, openedAfter boottime.Instant) (backend.Lease, error)

// Do calls renew through limiter, which may be nil, unless an earlier renewal succeeds first. While one is getting answers,
// later ones share its result. On a slow SQL server, they would otherwise each open a connection, and keep changing the row that
// the others have just read. While an earlier renewal hangs, all older connections may be dead.
func (r *Renewals) Do(ctx context.Context, address string, limiter *Limiter, renew Renew) (backend.Lease, error) {
	return r.shareOrRun(ctx, address, limiter, nil, renew)
}

// Overlap is like Do, but doesn't wait for a renewal that is already on its way, however slow the server has been. It's for
// services whose next request may reach another server. These have a single Limiter, so their renewals get lanes of their own.
//
// A renewal isn't sent if the lease was renewed while it waited. Each success leads to a new renewal, so the hold would
// otherwise keep two places in the queue for good.
func (r *Renewals) Overlap(ctx context.Context, limiter *Limiter, renew func(context.Context) (backend.Lease, error)) (backend.Lease, error) {
	ctx = context.WithValue(ctx, renewalKey{}, true)
	before := r.currentLease()
	lease, err := r.shareOrRun(ctx, limiter.address, limiter, r.underway(), func(ctx context.Context, _ boottime.Instant) (backend.Lease, error) {
		if r.currentLease() != before {
			return backend.Lease{}, errNeedless
		}
		return renew(ctx)
	})
	if errors.Is(err, errNeedless) {
		return r.currentLease(), nil
	}
	return lease, err
}

// errNeedless means that an earlier renewal succeeded while this one was in the queue. It's retryable, so that the Limiter
// doesn't take it for an answer of the server.
var errNeedless = fmt.Errorf("%w: the renewal was not sent", backend.ErrUnavailable)

func (r *Renewals) currentLease() backend.Lease {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lease
}

// underway returns the newest renewal if it has left the queue, or else nil.
func (r *Renewals) underway() *renewal {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newest == nil || !isClosed(r.newest.started) {
		return nil
	}
	return r.newest
}

// shareOrRun waits for an earlier renewal for as long as that one is in the limiter's queue, since it could only line up behind
// it, and then for at most a third of the time that ctx leaves. It doesn't wait for hanging, which may be nil.
func (r *Renewals) shareOrRun(ctx context.Context, address string, limiter *Limiter, hanging *renewal, renew Renew) (backend.Lease, error) {
	own := &renewal{started: make(chan struct{}), silent: make(chan struct{}), ended: make(chan struct{})}
	own.deadline, _ = ctx.Deadline()
	var impatient <-chan time.Time
	for earlier := r.begin(own, hanging); earlier != nil; earlier = r.begin(own, hanging) {
		select {
		case <-earlier.started:
		case <-earlier.ended:
			if earlier.err != nil {
				continue
			}
		case <-ctx.Done():
			return backend.Lease{}, backend.NetworkError(address, ctx.Err())
		}
		if !own.deadline.IsZero() && impatient == nil {
			impatient = time.After(time.Until(own.deadline) / 3)
		}
		select {
		case <-earlier.ended:
			if earlier.err == nil {
				return earlier.lease, nil
			}
		case <-earlier.silent:
			hanging = earlier
		case <-impatient:
			hanging, impatient = earlier, time.After(0)
		case <-ctx.Done():
			return backend.Lease{}, backend.NetworkError(address, ctx.Err())
		}
	}
	var openedAfter boottime.Instant
	if hanging != nil {
		openedAfter = hanging.began
	}
	defer r.end(own)
	own.err = limiter.Do(ctx, func(ctx context.Context) error { return own.run(ctx, openedAfter, renew) })
	return own.lease, own.err
}

func (own *renewal) run(ctx context.Context, openedAfter boottime.Instant, renew Renew) (err error) {
	own.began = boottime.Now()
	close(own.started)
	ctx, stop := retry.AfterSilence(ctx, answerGap, func() { close(own.silent) })
	defer stop()
	own.lease, err = renew(ctx, openedAfter)
	return err
}

// mayOutwait reports whether earlier is still queued with the deadline of an older lease. If it gave up there, own would have to
// start at the back, so it needs a place of its own. The deadlines for one lease differ only slightly.
func (own *renewal) mayOutwait(earlier *renewal) bool {
	return !isClosed(earlier.started) && !earlier.deadline.IsZero() && own.deadline.Sub(earlier.deadline) > answerGap
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// begin makes own the newest renewal and returns nil, or returns the one to wait for. It doesn't wait for hanging.
func (r *Renewals) begin(own, hanging *renewal) (earlier *renewal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newest != nil && r.newest != hanging && !own.mayOutwait(r.newest) {
		return r.newest
	}
	r.newest = own
	return nil
}

func (r *Renewals) end(own *renewal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newest == own || own.err == nil {
		r.newest = nil
	}
	if own.err == nil && own.lease.Sent > r.lease.Sent {
		r.lease = own.lease
	}
	close(own.ended)
}
