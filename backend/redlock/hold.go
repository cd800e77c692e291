package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
)

// hold is a lock that a majority of the servers granted.
type hold struct {
	client
	lease   backend.Lease // zero if another process took the lock
	history history       // as it was at the time began
	began   boottime.Instant
	last    *backend.LastRun
}

// Grant returns the token, the fencing token, the lease and the last run.
func (h *hold) Grant() backend.Grant {
	return backend.Grant{Token: h.claim.Token, Fence: h.history.Fence, Lease: h.lease, Last: h.last}
}

// now returns the history as it is now.
func (h *hold) now() history { return h.history.after(h.b.clock().Sub(h.began)) }

// Renew extends the lease on a majority. Then it takes the lock again on servers that have lost it, so that the
// servers can be restarted one after the other.
func (h *hold) Renew(ctx context.Context) (backend.Lease, error) {
	sent := h.b.clock()
	answers := ask(ctx, h.b, lateLimit, h.renew)
	left, err := agreed(h.b, answers)
	if err != nil {
		return backend.Lease{}, err
	}
	lease := backend.NewLease(sent, slices.Min(left), h.claim.TTL)
	if h.b.clock() >= lease.Deadline() {
		return backend.Lease{}, h.b.tooSlow(lease)
	}
	for _, a := range answers {
		if errors.Is(a.err, backend.ErrLost) {
			send(h.b, []*server{a.server}, retry.LongTimeout, h.restore)
		}
	}
	return lease, nil
}

func (h *hold) restore(ctx context.Context, s *server) (struct{}, error) {
	attempt := h.attempt()
	if _, err := h.take(ctx, s, take{Attempt: attempt, Restores: true}); err != nil {
		return struct{}{}, err
	}
	return h.confirm(attempt, h.now())(ctx, s)
}

// Release releases the lock on all servers. It returns when a majority has done so.
func (h *hold) Release(ctx context.Context, ran *backend.Result) error {
	return h.end(ctx, h.release(finished, h.history.Fence, h.ending(ran)))
}

// Detach stores the last run, and leaves a detached lock that ends after left.
func (h *hold) Detach(ctx context.Context, left time.Duration, ran *backend.Result) error {
	if left <= 0 {
		return h.Release(ctx, ran)
	}
	c := h.claim
	c.Owner.Kind, c.Owner.MinHold = backend.Detached, true
	return h.end(ctx, h.change("detach", c.slot, h.history.Fence, h.ending(ran), rediscommon.Millis(left), c.encodeOwner(), h.name))
}

// ending returns what the servers remember of this holder.
func (h *hold) ending(ran *backend.Result) []byte {
	switch {
	case !h.claim.grouped():
		return h.now().released(ran).encode()
	case ran == nil || h.claim.Owner.Kind != backend.Run:
		return nil
	}
	return encode(groupRun{Host: h.claim.Owner.Host, Result: ran})
}

// end sends the last request of this hold.
func (h *hold) end(ctx context.Context, last request[struct{}]) error {
	r := sendRelease(h.b, h.b.servers, h.claim.TTL, contend.Release, func(ctx context.Context, s *server) (struct{}, error) {
		return last(rediscommon.ForHolder(ctx, h.claim.Token), s)
	})
	_, err := agreed(h.b, collect(ctx, h.b, 0, r))
	return err
}

// Attach returns the lock that dlock acquire took with this token.
func (b *Backend) Attach(ctx context.Context, name, token string, ttl time.Duration) (backend.Hold, error) {
	c, err := b.client(name, claim{Token: token})
	if err != nil {
		return nil, err
	}
	began := b.clock()
	states, err := agreed(b, ask(ctx, b, lateLimit, func(ctx context.Context, s *server) (state, error) {
		state, err := s.view(ctx, c.keys)
		state.leases = slices.DeleteFunc(state.leases, func(l lease) bool { return token == "" || l.Token != token })
		if err == nil && len(state.leases) == 0 {
			err = backend.ErrLost
		}
		return state, err
	}))
	if err != nil {
		return nil, err
	}
	found := elected(states, 1)[0]
	if c.claim = found.claim; c.claim.Owner.Kind == backend.Run {
		return nil, backend.ErrRunning
	}
	c.claim.TTL = cmp.Or(ttl, c.claim.TTL)
	h := latest(states)
	if h.Token != token { // this holder wrote no history
		h = h.next(found.fence, c.claim)
	}
	return &hold{client: c, history: h, began: began}, nil
}
