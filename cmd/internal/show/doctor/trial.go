package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/owner"
	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/renew/held"
)

// acquireLimit is longer than a working service needs to grant a free lock, also over a slow new connection.
const acquireLimit = 20 * time.Second

// try takes, renews, hands over and releases the test lock. It returns the last lease, and reports whether it got one.
func (d *doctor) try(ctx context.Context) (backend.Lease, bool) {
	first, err := d.take(ctx)
	if d.useJobsLock(err) {
		first, err = d.take(ctx)
	}
	if _, busy := errors.AsType[*backend.BusyError](err); busy {
		d.add(backend.Problem("take", backend.Warn, "run dlock doctor again when it is free",
			"not tested: this user may not use the lock %s, and %s is busy", probeName, d.lock))
		return backend.Lease{}, false
	}
	hint := ""
	if d.isDenied(err) {
		hint = "grant this user the permissions listed in the documentation for this backend" + d.nameHint()
	}
	if d.fail("take", hint, err) {
		return backend.Lease{}, false
	}
	if d.lock == probeName {
		d.add(backend.Good("take", "took the test lock %s", probeName))
	} else {
		d.add(backend.Good("take", "took the lock %s, since this user may not use %s", d.lock, probeName))
	}
	lease, roundTrip := d.roundTrips(ctx, first)
	d.handOver(ctx, first, lease, roundTrip)
	return lease, true
}

func (d *doctor) take(ctx context.Context) (backend.Hold, error) {
	waitCtx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	brief, cancel := retry.WithBudget(waitCtx, acquireLimit)
	defer cancel()
	req := d.request()
	req.NoWait = d.lock != probeName
	req.Failed = func(err error) {
		if errors.Is(err, backend.ErrDenied) { // a job would wait for new credentials
			cancel()
		}
	}
	var stillBusy error
	req.Waiting = func(w backend.Wait) error {
		stillBusy = busyTestLock(w.Holders)
		// The budget alone wouldn't end the wait, because each answer that the lock is still busy gives its time back.
		time.AfterFunc(acquireLimit, func() { giveUp(context.DeadlineExceeded) })
		return nil
	}
	hold, err := d.b.Acquire(brief, req)
	if stillBusy != nil && errors.Is(err, context.DeadlineExceeded) {
		return nil, cmp.Or(d.currentOutage(ctx), stillBusy)
	}
	return hold, err
}

// currentOutage returns an error if the service has stopped working. To a waiter, silence can look just like a busy lock.
func (d *doctor) currentOutage(ctx context.Context) error {
	ctx, cancel := retry.WithTimeout(ctx, retry.LongTimeout+d.b.Limits().Connect)
	defer cancel()
	if _, err := d.b.Inspect(ctx, d.lock); backend.Retryable(err) {
		return err
	}
	return nil
}

// busyTestLock returns the error for a wait for the test lock that has timed out.
func busyTestLock(holders []backend.Holder) error {
	msg := fmt.Sprintf("the test lock %s was busy, and dlock did not get it within %s", probeName, text.Exact(acquireLimit))
	if len(holders) > 0 && holders[0].Owner.Reason != "" {
		msg += ": " + holders[0].Owner.Reason
	}
	return errors.New(msg)
}

func (d *doctor) request() backend.Request {
	return backend.Request{
		Name: d.lock, Token: uuid.NewString(), Mode: backend.Mode{Kind: backend.Exclusive}, TTL: d.TTL, Connect: d.b.Limits().Connect,
		Owner: owner.Self(backend.Run, []string{"dlock", "doctor"}, ""),
	}
}

// trips is the number of renewals to measure.
const trips = 5

// roundTrips measures how long renewals take. It returns the last lease, and the longest time.
func (d *doctor) roundTrips(ctx context.Context, h backend.Hold) (lease backend.Lease, longest time.Duration) {
	lease = h.Grant().Lease
	for range trips {
		renewed, took, err := timeRenewal(ctx, h)
		if d.fail("renew", "without renewals, dlock stops each command when its lease ends", err) {
			return lease, longest
		}
		lease = renewed
		longest = max(longest, took)
	}
	d.add(backend.Good("renew", "renewed it %d times", trips), checkRoundTrip(longest, d.TTL))
	return lease, longest
}

const (
	renewTries = 4 // a job also repeats a renewal, for example after a rate limit
	renewPause = 500 * time.Millisecond
)

// timeRenewal renews a lease, and returns how long the successful try took.
func timeRenewal(ctx context.Context, h backend.Hold) (backend.Lease, time.Duration, error) {
	for try := 1; ; try++ {
		begun := time.Now()
		lease, err := h.Renew(ctx)
		if !backend.Retryable(err) || try == renewTries || retry.Sleep(ctx, renewPause) != nil {
			return lease, time.Since(begun), err
		}
	}
}

// checkRoundTrip fails if a renewal takes so long that the lease may end before it succeeds.
func checkRoundTrip(longest, ttl time.Duration) backend.Check {
	const check, format = "round trip", "a renewal takes up to %s, and the TTL is %s"
	const hint = "use a longer --ttl. Failing that, use a lock service nearby" + backend.MovesLocks
	switch {
	case longest >= ttl/3:
		return backend.Problem(check, backend.Fail, hint, format, roundTime(longest), text.Exact(ttl))
	case longest >= ttl/20:
		return backend.Problem(check, backend.Warn, hint, format, roundTime(longest), text.Exact(ttl))
	}
	return backend.Good(check, format, roundTime(longest), text.Exact(ttl))
}

// roundTime prints a duration to 0.01 ms.
func roundTime(d time.Duration) string { return d.Round(10 * time.Microsecond).String() }

// release releases a lock of the trial, and reports whether it did.
func (d *doctor) release(h backend.Hold) bool {
	return !d.fail("release", "locks stay taken until their lease ends", held.Undo(h))
}
