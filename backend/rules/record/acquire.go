package record

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/internal/boottime"
)

// queueTTL is how long a waiter stays in the queue without a request. Each extension rewrites the
// record, so a waiter that looks every longestSleep extends only every second time. A crashed waiter
// leaves the queue earlier if it is called.
const queueTTL = 50 * time.Second

// Acquire takes the lock.
func (e *Engine) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	return e.calls.Contend(ctx, req, e.limits(), &acquisition{engine: e, req: req})
}

// acquisition is one request for a lock. It implements contend.Driver.
type acquisition struct {
	engine  *Engine
	req     backend.Request
	failed  bool           // a request failed, and may still arrive
	stored  bool           // the record may contain the token
	queued  bool           // it was in the queue of the record when last seen
	notice  *snapshot      // the record that the last notification contained, or nil
	sleep   time.Duration  // how long Wait may block
	woken   bool           // Wait ended earlier, probably since the waiter was called
	full    bool           // the record had no room for the waiter
	seen    *lastSeen      // nil until the lock was found busy
	outside *outsideWaiter // set while the waiter is in the overflow
}

// Try asks for the lock, and joins the queue if the request may wait. If the answer to an earlier
// Try was lost, the token in the record shows whether it succeeded.
func (c *acquisition) Try(ctx context.Context) (backend.Hold, error) {
	h, err := c.try(ctx)
	if _, busy := errors.AsType[*backend.BusyError](err); err != nil && !busy {
		c.failed = true
	}
	return h, err
}

func (c *acquisition) try(ctx context.Context) (backend.Hold, error) {
	if c.outside != nil && !c.woken {
		ahead, err := c.stayOutside(ctx)
		if err != nil {
			return nil, err
		}
		if ahead > 0 {
			return nil, &backend.BusyError{Ahead: ahead}
		}
	}
	var got Holder
	var last *backend.LastRun
	var seen *lastSeen
	pause := longPause
	if c.queued {
		pause = shortPause
	}
	notice := c.notice
	c.notice = nil
	stored, err := c.engine.change(ctx, c.req.Name, c.req.Token, pause, notice, func(r *Record, s *snapshot) (err error) {
		if err := c.seen.honour(r, s); err != nil {
			seen, c.full, c.sleep = c.seen, false, c.engine.store.Pause()
			return err
		}
		seen = &lastSeen{record: r, token: c.req.Token, at: s.Now}
		got, err = c.take(r, s)
		if err != nil {
			c.sleep = r.sleep(s.Now, c.req.Token, c.engine.store.Pause())
		}
		if c.full {
			c.sleep = min(c.sleep, c.sleepOutside(0))
		}
		last = r.Last.Status(s.Now)
		return err
	})
	busy, isBusy := errors.AsType[*backend.BusyError](err)
	if isBusy || err == nil { // only now is it certain that the record was not outdated
		c.seen = seen
	}
	if isBusy && c.req.NoWait && !c.failed { // at most it has lost a race, so Withdraw has nothing to write
		c.stored = false
	}
	switch {
	case err == nil:
		h := &engineHold{engine: c.engine, name: c.req.Name}
		h.grant = backend.Grant{Token: got.Token, Fence: got.Fence, Lease: c.engine.lease(stored, got), Last: last}
		h.seen.Store(stored)
		return c.renewIfShort(ctx, h, got.TTL)
	case isBusy && c.full && c.outside == nil:
		ahead, err := c.joinOverflow(ctx, stored)
		if err != nil {
			return nil, err
		}
		if ahead == 0 { // the record may have got room meanwhile
			c.woken = true
			return c.try(ctx)
		}
		busy.Ahead += ahead
	case isBusy && !c.full:
		c.queued, c.outside = !c.req.NoWait, nil
	case errors.Is(err, errCrowded):
		return nil, c.crowded(stored)
	}
	return nil, err
}

// crowded returns the error for a request that could not change the record. A request that may wait sees a
// busy lock, and tries to join the queue again.
func (c *acquisition) crowded(seen *snapshot) error {
	r, err := seen.record(c.req.Name)
	if err != nil {
		return err
	}
	c.sleep = 0
	r.Expire(seen.Now)
	if c.req.NoWait && len(r.Holders)+len(r.Queue) == 0 {
		return errCrowded
	}
	return &backend.BusyError{Holders: r.live(seen.Now), Ahead: len(r.Queue)}
}

func (c *acquisition) take(r *Record, s *snapshot) (Holder, error) {
	now := s.Now
	claim := Claim{Token: c.req.Token, Mode: c.req.Mode, Owner: c.req.Owner, TTL: c.req.TTL, Leased: true}
	if i := r.position(c.req.Token); !c.req.NoWait && (i < 0 || r.Queue[i].Expires.Sub(now) < queueTTL/2) {
		claim.QueueTTL = queueTTL
	}
	if c.full = !r.contains(c.req.Token) && !c.req.NoWait && c.engine.full(r, s); c.full {
		claim.QueueTTL = 0
	}
	claim.Behind = s.Overflow && !r.contains(c.req.Token)
	before := r.Fence
	r.RaiseFence(uint64(max(now, 1)) - 1) // so that they grow even if a failover has lost the last writes
	h, err := r.Take(now, claim)
	if err != nil || h.Fence <= before {
		r.Fence = before // nothing was granted now
	}
	_, busy := errors.AsType[*backend.BusyError](err)
	c.stored = c.stored || err == nil || busy && !c.req.NoWait
	if renewed, errRenew := r.Renew(now, c.req.Token, 0); err == nil && errRenew == nil {
		h = renewed // a grant whose answer was lost is older than this request
	}
	return h, err
}

// Wait blocks until the waiter is called, or must look at the lock.
func (c *acquisition) Wait(ctx context.Context) error {
	began := time.Now()
	doc, err := c.engine.store.Wait(ctx, c.req.Token, c.sleep)
	c.woken = time.Since(began) < c.sleep
	if doc.Version != "" {
		c.notice = &snapshot{Document: doc, received: boottime.Now(), unconfirmed: true}
	}
	return err
}

// renewIfShort renews the lease of a new hold if most of it is over, because a notification or an answer came late. If
// the lock is lost already, it asks for the lock again.
func (c *acquisition) renewIfShort(ctx context.Context, h *engineHold, ttl time.Duration) (backend.Hold, error) {
	if h.grant.Lease.TTL >= ttl/2 {
		return h, nil
	}
	lease, err := h.Renew(ctx)
	switch {
	case errors.Is(err, backend.ErrLost):
		return c.try(ctx)
	case err != nil:
		return nil, err
	}
	h.grant.Lease = lease
	return h, nil
}

// Withdraw removes the token from the record and the overflow.
//
// A change that is under way may still add the token: a delayed request of this waiter, or the refill of another process.
// That fails once the record has another version, whichever process has written it. So in a crowd, few have to write.
func (c *acquisition) Withdraw(ctx context.Context) {
	if !c.stored {
		return
	}
	wasOutside := false
	var first *snapshot
	_ = contend.Undo(ctx, func(ctx context.Context) error {
		wasOutside = wasOutside || c.leaveOverflow(ctx)
		_, err := c.engine.change(ctx, c.req.Name, "", shortPause, nil, func(r *Record, s *snapshot) error {
			first = cmp.Or(first, s)
			if c.outside != nil {
				s.remove = append(s.remove, c.outside.key())
			}
			mayReturn := !s.NoTable
			if wasOutside {
				mayReturn = mayReturn && c.engine.needsRefill(r)
			}
			if !r.removeToken(c.req.Token) && (c.failed || mayReturn) && s.Version == first.Version {
				r.Fence++ // only to get another version
			}
			return nil
		})
		return err
	})
}
