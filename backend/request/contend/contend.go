// Package contend takes and releases locks with any lock service. It decides when to ask again,
// when to wait, when to give up, and what to undo.
//
// A service supplies the operations that differ, as a Driver.
package contend

import (
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/inflight"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/debuglog"
)

// Driver knows how one lock service handles one request for a lock. Its methods are called one
// at a time.
type Driver interface {
	// Try asks for the lock once. If others hold it, the error is a *backend.BusyError, which must
	// name the holders the first time. After an error for which backend.Retryable reports true,
	// Try is called again. After a success, no other method is called.
	Try(ctx context.Context) (backend.Hold, error)

	// Wait blocks until another Try may succeed. It is called only after Try found the lock busy.
	// A service with a queue lets the waiter join it in Wait or in the next Try.
	Wait(ctx context.Context) error

	// Withdraw leaves the queue and releases what an unanswered Try may have taken. It is called
	// once, if the lock was not acquired. It keeps trying until ctx ends (see Undo), but sends nothing
	// to a service that has never answered. For dlock and package lock, it may still run after Acquire has returned.
	Withdraw(ctx context.Context)
}

// Acquire takes the lock through d, and waits for it unless req.NoWait. It returns a
// *backend.BusyError if others hold the lock and req does not wait. When ctx ends, the error
// wraps the context's cause; if the service did not work at that moment, it is also
// backend.ErrUnavailable and says why.
//
// A wait outlasts any outage if ctx has a deadline, or once the service has answered. Otherwise
// Acquire gives up after a minute, with req.NoWait after a second, or after req.Outage if that is longer.
func Acquire(ctx context.Context, req backend.Request, d Driver) (backend.Hold, error) {
	c := &contest{driver: d, req: req}
	hold, err := c.compete(inflight.ForStart(ctx))
	if err != nil {
		c.withdraw(ctx)
		return nil, err
	}
	return hold, nil
}

const (
	firstAskTime    = time.Second // is granted even if the deadline of ctx is earlier
	noWaitPatience  = time.Second // with a service that doesn't work
	unaskedPatience = time.Minute // the same for a wait without a limit, until the first answer
	recently        = time.Second // a service that answered within this time counts as working
)

// contest is one call of Acquire.
type contest struct {
	driver Driver
	req    backend.Request

	mayHaveWritten bool // not every Try was refused outright
	hasWaited      bool
	downSince      time.Time // zero if the service worked at the last Try
}

// compete asks for the lock, and waits in between, until it's granted or the request gives up.
func (c *contest) compete(ctx context.Context) (backend.Hold, error) {
	first, cancel := backend.AtLeast(ctx, firstAskTime)
	defer cancel()
	hold, err := c.ask(first, c.firstPolicy(ctx), time.Time{})
	busy, isBusy := errors.AsType[*backend.BusyError](err)
	if !isBusy || !c.req.Waits(busy.Holders) {
		return hold, err
	}
	if c.req.Waiting != nil {
		if err := c.req.Waiting(backend.Wait{Holders: busy.Holders, Ahead: busy.Ahead}); err != nil {
			return nil, err
		}
	}
	c.hasWaited = true
	pauses := retry.Pauses()
	for isBusy && c.req.Waits(busy.Holders) {
		answered := time.Now()
		err = c.driver.Wait(ctx)
		debuglog.Event("wait ended", debuglog.Lock(c.req.Name), debuglog.Took(answered), debuglog.Err(err))
		switch {
		case ctx.Err() != nil:
			return nil, interrupted(ctx, answered, err)
		case err == nil:
			pauses = retry.Pauses()
		case !backend.Retryable(err):
			return nil, err
		default: // Try reports whether the service still works, but must not be called in a tight loop
			if retry.Sleep(ctx, pauses.Next()) != nil {
				return nil, interrupted(ctx, answered, err)
			}
		}
		hold, err = c.ask(ctx, retry.Lock(c.req.Connect), answered)
		busy, isBusy = errors.AsType[*backend.BusyError](err)
	}
	return hold, err
}

// firstPolicy says how long to keep asking until the first answer.
func (c *contest) firstPolicy(ctx context.Context) retry.Policy {
	policy, patience := retry.Lock(c.req.Connect), noWaitPatience
	if !c.req.NoWait {
		if _, limited := ctx.Deadline(); limited {
			return policy
		}
		patience = unaskedPatience
	}
	if c.req.Outage > 0 {
		return policy.Outlasting(max(patience, c.req.Outage))
	}
	return policy.For(patience)
}

// ask calls Try until the service answers, or the policy gives up. The service's last answer came at the time answered.
func (c *contest) ask(ctx context.Context, policy retry.Policy, answered time.Time) (hold backend.Hold, err error) {
	policy.OnFailure = c.req.Failed
	err = retry.Do(ctx, policy.Named("acquire", c.req.Name), func(ctx context.Context) (err error) {
		began := time.Now()
		hold, err = c.driver.Try(ctx)
		c.mayHaveWritten = c.mayHaveWritten || !backend.Unchanged(err)
		if !backend.Retryable(err) {
			c.downSince = time.Time{}
		} else if c.downSince.IsZero() {
			c.downSince = began
		}
		return err
	})
	if backend.Retryable(err) && ctx.Err() != nil {
		return nil, interrupted(ctx, answered, err)
	}
	return hold, err
}

// interrupted returns the error for a request that ended because ctx did. If the service did not
// work at that moment, err says why. A service that has just answered works.
func interrupted(ctx context.Context, answered time.Time, err error) error {
	cause := context.Cause(ctx)
	if err == nil || !backend.Retryable(err) || time.Since(answered) < recently {
		return cause
	}
	return &backend.ServiceError{Msg: err.Error(), Kind: backend.ErrUnavailable, Err: errors.Join(err, cause)}
}

// Overtime returns how much longer than usual Acquire may need for its first answer, because of req.Outage and
// req.Connect.
func Overtime(req backend.Request) time.Duration {
	if req.Outage == 0 {
		return req.Connect
	}
	return retry.Outlast(req.Outage) + 2*req.Connect // for the last try in the outage, and for the one after it
}

// Release calls try, which releases a lock once, until it succeeds, ctx ends or another call
// cannot help.
//
// backend.ErrLost from the first try means that the lock was lost. After a try with an unknown
// outcome it means that this try released the lock, so Release returns nil.
func Release(ctx context.Context, try func(context.Context) error) error {
	maybeReleased := false
	return retry.Do(ctx, retry.Release, func(ctx context.Context) error {
		err := try(ctx)
		if errors.Is(err, backend.ErrLost) && maybeReleased {
			return nil
		}
		maybeReleased = maybeReleased || !backend.Unchanged(err)
		return err
	})
}

const (
	watchDelay = 300 * time.Millisecond // so that short commands cost no extra requests
	watchPause = 500 * time.Millisecond // after a request that failed
)

// ReportLoss calls watch until its error says that the lock is lost or revoked, and passes that error on to lost. watch
// checks the lock, and then waits until the lock may have changed. ReportLoss also returns when ctx ends.
func ReportLoss(ctx context.Context, lost chan<- error, watch func(context.Context) error) {
	for pause := watchDelay; retry.Sleep(ctx, pause) == nil; {
		err := watch(ctx)
		if errors.Is(err, backend.ErrLost) || errors.Is(err, backend.ErrRevoked) {
			lost <- err
			return
		}
		pause = 0
		if err != nil {
			pause = watchPause
		}
	}
}
