package tair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/internal/boottime"
)

const (
	firstPoll = 50 * time.Millisecond // between two tries of a waiter; it doubles
	lastPoll  = 500 * time.Millisecond
)

// Acquire takes the lock.
func (b *Backend) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	return b.calls.Acquire(ctx, req, b.acquire)
}

func (b *Backend) acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	if err := b.Limits().Check(req); err != nil {
		return nil, err
	}
	k, err := b.keys(req.Name)
	if err != nil {
		return nil, err
	}
	w := witness{key: rediscommon.WitnessKey(k.meta, req.Token)}
	return contend.Acquire(ctx, req, &acquisition{b: b, keys: k, req: req, poll: firstPoll, witness: w})
}

// acquisition is the contend.Driver of one request.
type acquisition struct {
	b       *Backend
	keys    keys
	req     backend.Request
	taken   bool // the token may hold the lock
	poll    time.Duration
	fence   uint64 // the largest fencing token so far
	witness witness
}

// takeResult has the replies to the commands of take.
type takeResult struct {
	wasFree bool
	view    redis.Reply // of the lock afterward
	witness string      // the reply to the last of its commands, if there were any
}

// take sets the lock's key unless it exists, reads the lock, and runs the commands of a witness, all in one round trip.
func (b *Backend) take(ctx context.Context, k keys, token string, ttl time.Duration, witness [][]any) (takeResult, error) {
	set := []any{"SET", k.lock, token, "NX", "PX", ttl.Milliseconds()}
	r, err := b.do(ctx, slices.Concat([][]any{set}, view(k), witness)...)
	if err != nil {
		return takeResult{}, err
	}
	return takeResult{wasFree: r[0] != nil, view: r[1:], witness: r.Text(len(r) - 1)}, nil
}

// Try takes the lock if it is free.
func (c *acquisition) Try(ctx context.Context) (backend.Hold, error) {
	if err := c.b.check(ctx, c.keys); err != nil {
		return nil, err
	}
	sent := c.b.clock()
	r, err := c.b.take(ctx, c.keys, c.req.Token, c.req.TTL, c.witness.commands())
	if err != nil {
		c.taken = true
		return nil, err
	}
	c.taken = c.taken || r.wasFree
	s, err := parse(c.keys, r.view)
	if err != nil {
		return nil, err
	}
	c.fence = max(c.fence, s.record.Fence)
	if c.witness.vanished(r.witness) {
		return nil, cmp.Or(c.cover(ctx, s), error(&backend.BusyError{}))
	}
	if s.value != c.req.Token {
		s.update()
		if !c.req.NoWait {
			err = c.observe(ctx, s)
		}
		return nil, cmp.Or(err, error(c.busy(s)))
	}
	if err := c.b.node.RefuseReplica(ctx); err != nil {
		return nil, err
	}
	if c.witness.number > 0 {
		s.also, c.witness.number = [][]any{{"DEL", c.witness.key}}, 0
	}
	h, err := c.record(ctx, s)
	if err != nil {
		return nil, err
	}
	h.grant.Lease = backend.NewLease(sent, c.req.TTL, c.req.TTL)
	if !r.wasFree { // an earlier try took the lock, so the lease is older
		if h.grant.Lease, err = h.Renew(ctx); err != nil {
			return nil, err
		}
	}
	if h.grant.Lease.Deadline().Sub(c.b.clock()) < c.req.TTL/3 {
		return nil, c.tooSlow(sent)
	}
	return h, nil
}

// busy returns the error for a taken lock. A release clears the record before the key, and the holder looks foreign in
// between. So a request that does not wait gets the token in the key, with which it can ask the keeper of an ended script.
func (c *acquisition) busy(s *state) *backend.BusyError {
	holders := s.status(c.req.Name).Holders
	if c.req.NoWait && len(holders) == 1 && uuid.Validate(s.token) == nil {
		holders[0].Token = s.token
	}
	return &backend.BusyError{Holders: holders}
}

// record makes the token the holder in the record, which has the fencing token and the last run.
func (c *acquisition) record(ctx context.Context, s *state) (*hold, error) {
	h := &hold{b: c.b, keys: c.keys, ttl: c.req.TTL}
	sent := c.b.clock()
	err := c.b.change(ctx, c.keys, s, func(s *state) error {
		if s.token != c.req.Token {
			return c.tooSlow(sent)
		}
		got, err := c.enter(s, record.Claim{Token: c.req.Token, Mode: c.req.Mode, Owner: c.req.Owner, TTL: c.req.TTL})
		h.grant = backend.Grant{Token: got.Token, Fence: got.Fence, Last: s.record.Last.Status(s.now)}
		return err
	})
	return h, err
}

// enter adds the holder of the lock's key to the record.
func (c *acquisition) enter(s *state, claim record.Claim) (record.Holder, error) {
	s.update()
	if len(s.record.Holders) == 0 { // fencing tokens grow even if the server has lost its last writes
		s.record.RaiseFence(max(c.fence, uint64(max(s.now, 1))-1))
	}
	got, err := s.record.Take(s.now, claim)
	s.raiseCounter(c.keys)
	return got, err
}

func (c *acquisition) tooSlow(sent boottime.Instant) error {
	msg := fmt.Sprintf("%s took %v to grant a lease of %v, and too little of it is left: use a longer --ttl",
		c.b.node.Address(), c.b.clock().Sub(sent).Round(time.Millisecond), c.req.TTL)
	return &backend.ServiceError{Msg: msg, Kind: backend.ErrUnavailable}
}

// Wait waits for a random time.
func (c *acquisition) Wait(ctx context.Context) error {
	poll := c.poll/2 + rand.N(c.poll)
	c.poll = min(2*c.poll, lastPoll)
	return retry.Sleep(ctx, poll)
}

// Withdraw releases a lock that an unanswered try may have taken. If a try arrives even later, the lock stays
// taken until the lease ends.
func (c *acquisition) Withdraw(ctx context.Context) {
	if c.taken {
		_ = contend.Undo(ctx, func(ctx context.Context) error {
			if err := c.b.finish(ctx, c.keys, c.req.Token, nil); errors.Is(err, backend.ErrNoAnswer) {
				return err
			}
			return c.b.replace(ctx, c.keys, c.req.Token, 0)
		})
	}
	if c.witness.number > 0 {
		_ = contend.Undo(ctx, func(ctx context.Context) error {
			_, err := c.b.do(ctx, []any{"DEL", c.witness.key})
			return err
		})
	}
}
