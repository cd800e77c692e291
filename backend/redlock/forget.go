package redlock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/request/retry"
)

const (
	forgetTTL   = 8 * time.Second // unless the servers are slow
	forgetPause = 50 * time.Millisecond
	forgetTries = 20
)

// Forget removes all data about a free lock from the servers that answer. It takes the lock for that, since a holder
// may be unknown to some servers.
func (b *Backend) Forget(ctx context.Context, name string) error {
	ttl := max(forgetTTL, 4*retry.Timeout(pacemaker(b.servers, b.majority()), 0))
	h, err := b.Acquire(ctx, backend.Request{
		Name: name, Token: uuid.NewString(), Mode: backend.Mode{Kind: backend.Exclusive}, TTL: ttl,
		NoWait: true, Detached: true, Owner: backend.Owner{Kind: backend.Detached, Reason: "dlock forget"},
	})
	if _, busy := errors.AsType[*backend.BusyError](err); busy {
		return fmt.Errorf("%w: the lock is held", backend.ErrInvalid)
	} else if err != nil {
		return err
	}
	c := h.(*hold).client
	c.keys = append(c.keys, c.forgottenKey(), rediscommon.SideKey(c.keys[keyMeta], "q"), rediscommon.SideKey(c.keys[keyMeta], "w"))
	forget := c.change("forget", name)
	_, err = agreed(b, ask(ctx, b, reportLimit, func(ctx context.Context, s *server) (struct{}, error) {
		for n := 1; ; n++ { // a minority may still know the last holder, whose release is about to arrive
			if _, err := forget(ctx, s); !errors.Is(err, errBusy) || n == forgetTries || retry.Sleep(ctx, forgetPause) != nil {
				return struct{}{}, err
			}
		}
	}))
	if err != nil {
		_ = h.Release(ctx, nil) // otherwise it expires
	}
	return err
}
