package kubernetes

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/watches"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/internal/boottime"
)

const (
	// longestWatch limits one watch, in case the connection breaks unnoticed.
	longestWatch = 30 * time.Second

	// Limits of acquisition.crowd.
	firstPause   = 20 * time.Millisecond
	longestPause = time.Second
)

// Acquire takes the lock.
func (b *Backend) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	return b.calls.Acquire(ctx, req, b.acquire)
}

func (b *Backend) acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	if err := b.Limits().Check(req); err != nil {
		return nil, err
	}
	if err := b.sessions.Prepare(ctx, req.Failed); err != nil {
		return nil, err
	}
	a := &acquisition{b: b, req: req}
	defer b.watches.Leave(&a.place)
	return contend.Acquire(ctx, req, a)
}

// acquisition is the contend.Driver of one request.
type acquisition struct {
	b      *Backend
	req    backend.Request
	place  watches.Waiter
	seen   lease            // as last seen
	since  boottime.Instant // when this process saw the present Spec for the first time
	known  *lease           // what Wait has just seen, so that Try need not ask for it
	crowd  time.Duration    // how long to let others try first. It grows with the number of waiters
	failed bool             // the outcome of a request is unknown: it may have taken the lock, or may do so later

	owner    backend.Owner // of the last holder that Try has seen
	fence    uint64        // the highest one that Try has seen
	vanished contend.LastSeen
}

// Try takes the lock if it is free, or if the lease of its holder is over.
func (c *acquisition) Try(ctx context.Context) (backend.Hold, error) {
	h := &hold{b: c.b, name: c.req.Name, ttl: c.req.TTL, grant: backend.Grant{Token: c.req.Token}}
	known, length := c.known, time.Duration(0)
	c.known = nil
	var reserved *state
	loaded := false // nothing is written before that
	stored, err := c.b.change(ctx, c.req.Name, known, func(s *state) (err error) {
		loaded = true
		c.look(s.lease)
		c.fence = max(c.fence, s.Fence)
		s.RaiseFence(c.fence)
		reserved = nil
		if len(s.Holders) == 0 || s.Holders[0].Token != c.req.Token { // else the answer to an earlier try was lost
			if !c.over() {
				holders := s.status().Holders
				c.owner = holders[0].Owner
				return &backend.BusyError{Holders: holders}
			}
			if left := c.vanished.Left(); left > 0 {
				reserved = s
				return s.reserve(c.owner, left)
			}
			if err := s.take(c.req); err != nil {
				return err
			}
		}
		h.grant.Fence, h.grant.Last = s.Holders[0].Fence, s.Last.Status(s.now)
		length, err = h.extend(s)
		return err
	})
	if err != nil {
		_, busy := errors.AsType[*backend.BusyError](err)
		c.failed = c.failed || (loaded && !busy && !backend.Unchanged(err))
		if busy && known != nil { // another waiter was quicker
			c.crowd = min(max(2*c.crowd, firstPause), longestPause)
		}
		return nil, err
	}
	if reserved != nil {
		c.look(*stored)
		c.vanished = contend.LastSeen{} // the placeholder counts now, which dlock release --force can remove
		return nil, &backend.BusyError{Holders: reserved.status().Holders}
	}
	h.seen.Store(stored)
	h.grant.Lease = backend.NewLease(stored.sent, length, h.ttl)
	return h, nil
}

// look notes when the holder or its lease has changed. Other changes, such as a new label, do not count.
func (c *acquisition) look(l lease) {
	if c.seen.Spec.Holder != "" && !l.follows(&c.seen) {
		c.vanished.Held(nil, c.seen.length())
		c.vanished.Vanished()
	}
	if c.since.IsZero() || l.Spec != c.seen.Spec {
		c.since = boottime.Now()
	}
	c.seen = l
}

// over reports whether the lock is free, or the lease of its holder is over.
func (c *acquisition) over() bool { return c.seen.Spec.Holder == "" || c.left() <= 0 }

// left returns how long this process must still watch the Lease.
func (c *acquisition) left() time.Duration { return c.since.Add(c.seen.length()).Sub(boottime.Now()) }

// take makes the request the holder.
func (s *state) take(req backend.Request) error {
	s.RemoveCrashed(func(record.Holder) bool { return true })
	s.RaiseFence(uint64(max(s.now, 1)) - 1) // so that fencing tokens grow even if somebody has deleted the Lease
	_, err := s.Take(s.now, record.Claim{Token: req.Token, Mode: req.Mode, Owner: req.Owner, TTL: req.TTL})
	taken := min(s.Spec.Transitions, math.MaxInt32-1) + 1
	s.Spec = spec{Holder: req.Owner.Host + "_" + req.Token, Acquired: s.time(), Transitions: taken}
	return err
}

// Wait returns when the lock may be free.
func (c *acquisition) Wait(ctx context.Context) error {
	_, err := c.b.watches.Await(ctx, &c.place, c.req.Name, 0, min(c.left(), longestWatch), func(d time.Duration) (bool, error) {
		return true, c.watch(ctx, d)
	})
	return err
}

// watch watches the Lease until the lock is free, or the lease of its holder may be over. In a crowd, it then watches
// for a random time longer, since another waiter may be quicker. So only a few of them send a request.
func (c *acquisition) watch(ctx context.Context, d time.Duration) error {
	watching, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	turn := time.AfterFunc(longestWatch, cancel)
	defer turn.Stop()
	free := false
	err := c.b.watch(watching, c.seen, func(l lease) bool {
		shorter := l.Spec.Holder != "" && l.length() < c.seen.length()
		detached := l.Spec.Holder == c.seen.Spec.Holder && l.length() != c.seen.length()
		c.look(l)
		if shorter || detached {
			return true
		}
		if free && !c.over() {
			c.crowd /= 2
			turn.Reset(longestWatch)
		}
		if free = c.over(); free && c.crowd > 0 {
			turn.Reset(rand.N(c.crowd))
			return false
		}
		return free
	})
	if err != nil && (watching.Err() == nil || ctx.Err() != nil) {
		return err
	}
	if c.over() {
		c.known = new(c.seen)
	}
	return nil
}

// Withdraw releases a lock that an unanswered try may have taken.
func (c *acquisition) Withdraw(ctx context.Context) {
	if !c.failed {
		return
	}
	_ = contend.Undo(ctx, c.undo)
}

func (c *acquisition) undo(ctx context.Context) error {
	_, err := c.b.change(ctx, c.req.Name, nil, func(s *state) error {
		if s.release(c.req.Token, 0, nil) != nil {
			s.Fence++ // changes the Lease, so that a delayed request cannot succeed any more
		}
		return nil
	})
	return err
}
