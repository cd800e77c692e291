package acquire

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
)

// stepCheck is the longest time between two renewals of dlock run --token. The TTL of dlock acquire is often long, and
// dlock release frees such a lock without waiting for a command.
const stepCheck = 3 * time.Second

// HolderOf returns the holder with this token, or ErrLost. What --min-hold has kept belongs to no token.
func HolderOf(ctx context.Context, b backend.Backend, name, token string) (backend.Holder, error) {
	s, err := Inspect(ctx, b, name)
	if err != nil {
		return backend.Holder{}, err
	}
	for _, h := range s.Holders {
		if h.Token == token && !h.Owner.MinHold {
			return h, nil
		}
	}
	return backend.Holder{}, backend.ErrLost
}

// lendable reports whether dlock acquire has taken the lock.
func lendable(h backend.Holder) bool {
	return (h.Owner.Kind == backend.Detached || h.Owner.Watched) && !h.Owner.MinHold
}

// Borrow returns the lock that dlock acquire has taken with this token, and its mode. Its Release leaves the lock
// taken. A positive ttl replaces the TTL. The errors are those of Backend.Attach.
func Borrow(ctx context.Context, b backend.Backend, name, token string, ttl time.Duration) (backend.Hold, backend.Mode, error) {
	h, err := HolderOf(ctx, b, name, token)
	if err != nil {
		return nil, h.Mode, err
	}
	hold, err := attach(ctx, b, name, token, ttl)
	return hold, h.Mode, err
}

// borrowedHold is a detached lock that this process renews for the time of one command.
type borrowedHold struct {
	hold  backend.Hold
	grant backend.Grant
	busy  chan struct{} // has an element during a renewal, since detached holds expect one caller
}

// attach renews the lock at once, since only a renewal proves how long its lease lasts.
func attach(ctx context.Context, b backend.Backend, name, token string, ttl time.Duration) (backend.Hold, error) {
	hold, err := b.Attach(ctx, name, token, ttl)
	if err != nil {
		return nil, err
	}
	h := &borrowedHold{hold, hold.Grant(), make(chan struct{}, 1)}
	if h.grant.Lease, err = h.Renew(ctx); err != nil {
		return nil, err
	}
	return h, nil
}

// Grant returns the token of dlock acquire, and the lease of the first renewal.
func (h *borrowedHold) Grant() backend.Grant { return h.grant }

// Renew extends the lease.
func (h *borrowedHold) Renew(ctx context.Context) (backend.Lease, error) {
	select {
	case h.busy <- struct{}{}:
		defer func() { <-h.busy }()
	case <-ctx.Done():
		return backend.Lease{}, ctx.Err()
	}
	lease, err := h.hold.Renew(ctx)
	lease.Every = min(cmp.Or(lease.Every, lease.TTL/3), stepCheck)
	return lease, err
}

// Release renews the lock once more. That shows whether the command had it until its end, and leaves a whole TTL until
// the next step. After an outage, the last lease remains.
func (h *borrowedHold) Release(ctx context.Context, _ *backend.Result) error {
	ctx, cancel := context.WithTimeout(ctx, stepCheck)
	defer cancel()
	if _, err := h.Renew(ctx); errors.Is(err, backend.ErrLost) {
		return err
	}
	return nil
}
