package redlock

import (
	"context"
	"errors"
	"fmt"

	"github.com/dlock/dlock/backend"
)

// Revoke takes the lock away from its holder. A dlock run stops at its next renewal, and then releases
// the lock. If immediately is set, or if no command runs, Revoke releases the lock.
func (b *Backend) Revoke(ctx context.Context, name, prefix string, immediately bool) (backend.Holder, error) {
	c, err := b.client(name, claim{})
	if err != nil {
		return backend.Holder{}, err
	}
	if prefix == "" {
		return backend.Holder{}, fmt.Errorf("%w: the token is empty", backend.ErrInvalid)
	}
	states, err := agreed(b, ask(ctx, b, lateLimit, func(ctx context.Context, s *server) (state, error) {
		return s.view(ctx, c.keys)
	}))
	if err != nil {
		return backend.Holder{}, err
	}
	found, err := backend.Match(b.holders(states), func(l lease) string { return l.Token }, prefix)
	if errors.Is(err, backend.ErrUnsupported) {
		err = fmt.Errorf("%w: another program holds this lock, and dlock does not release it. Its key is %s",
			backend.ErrUnsupported, c.keys[keyLock])
	}
	if err != nil {
		return backend.Holder{}, err
	}
	c.claim, found.revoked = found.claim, true
	request := c.change("revoke", backend.Revoker(ctx))
	if immediately || found.Owner.Kind != backend.Run {
		var ending []byte // the history already shows an exclusive run as unfinished
		if found.grouped() {
			ending = []byte("crashed")
		}
		request = c.release(finished, 0, ending)
	}
	_, err = agreed(b, ask(ctx, b, reportLimit, request))
	return found.holder(), err
}
