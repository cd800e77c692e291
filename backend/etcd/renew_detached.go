package etcd

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
)

// errAgain means that a renewal has not extended the lease yet, and must read the entry again.
var errAgain = errors.New("the entry has changed")

// renewDetached makes the lease of a detached lock last for h.ttl, and never shortens it.
func (h *hold) renewDetached(ctx context.Context) (backend.Lease, error) {
	for {
		l, err := h.extend(ctx)
		if !errors.Is(err, errAgain) && !errors.Is(err, errLease) {
			return l, err
		}
		_ = retry.Sleep(ctx, rand.N(renewPause)) // if ctx ends, the next request reports it
	}
}

// extend is one try of renewDetached. Since the TTL of a lease cannot change, another TTL needs a new lease.
//
// A longer lease is left alone until less than h.ttl remains of it. Renewing a lease does not change its key, so a
// transaction cannot detect a renewal by somebody else. That is why info.Renewal is stored first, and why a renewal
// of the whole lease counts only if the entry has no Renewal afterwards.
func (h *hold) extend(ctx context.Context) (backend.Lease, error) {
	e, remembered, err := h.lastSeen(ctx)
	if err != nil {
		return backend.Lease{}, err
	}
	ttl := wholeSeconds(h.ttl)
	renew, shorter := h.b.keepAlive, time.Duration(0)
	switch {
	case ttl > e.TTL:
		return h.replaceLease(ctx, e)
	case ttl < e.TTL:
		renew, shorter = h.b.timeToLive, ttl
	}
	if e.Renewal != shorter {
		e.Renewal = shorter
		_, err := h.b.txn(ctx, txn{Compare: []object{unchanged(e.key, e.changed)}, Success: []object{put(e.key, e.info, e.lease)}})
		return backend.Lease{}, cmp.Or(err, errAgain)
	}
	l, err := renew(ctx, e.lease)
	if err != nil {
		return backend.Lease{}, err
	}
	if l.ttl < shorter {
		return h.replaceLease(ctx, e)
	}
	after, answered, err := h.read(ctx)
	if err != nil {
		return backend.Lease{}, err
	}
	h.seen.Store(&after)
	outdated := remembered && after.changed != e.changed
	mayBeShortened := shorter == 0 && after.Renewal != 0
	if answered.Term != l.term || after.lease != e.lease || outdated || mayBeShortened { // for the term, see keepAlive
		return backend.Lease{}, errAgain
	}
	return backend.NewLease(l.sent, l.ttl, ttl), nil
}

// lastSeen returns the entry from memory, and reports that, or else reads it.
func (h *hold) lastSeen(ctx context.Context) (e entry, remembered bool, err error) {
	if seen := h.seen.Swap(nil); seen != nil {
		return *seen, true, nil
	}
	e, _, err = h.read(ctx)
	return e, false, err
}

// replaceLease gives the entry a new lease of h.ttl. The error is errAgain if the entry has changed, or if the new lease
// needs a renewal.
func (h *hold) replaceLease(ctx context.Context, e entry) (backend.Lease, error) {
	l, err := h.move(ctx, e, h.ttl)
	if l == nil || l.ttl != wholeSeconds(h.ttl) {
		return backend.Lease{}, cmp.Or(err, errAgain)
	}
	if gain := l.ttl - e.TTL; gain > 0 && boottime.Now().Sub(l.sent) >= gain {
		return backend.Lease{}, errAgain // somebody may have renewed the old lease beyond the end of this one
	}
	return l.lease(), nil // a majority has stored it, so no leader ends it early
}
