package tair

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
)

// forgetLimit is the lease of Forget.
const forgetLimit = 3 * time.Second

// Forget removes the record and the period of a free lock. It takes the lock for that.
func (b *Backend) Forget(ctx context.Context, name string) error {
	k, err := b.keys(name)
	if err != nil {
		return err
	}
	if err := b.check(ctx, k); err != nil {
		return err
	}
	token := uuid.NewString()
	defer func() { _ = b.replace(ctx, k, token, 0) }() // otherwise it expires
	r, err := b.take(ctx, k, token, forgetLimit, nil)
	if err != nil {
		return err
	}
	if !r.wasFree {
		return fmt.Errorf("%w: the lock is held", backend.ErrInvalid)
	}
	s, err := parse(k, r.view)
	if err != nil {
		return err
	}
	remove := []any{"CAD", k.record, s.stored}                      // a later holder's record stays, even if this lease has ended
	if ahead := record.Time(s.record.Fence).Sub(s.now); ahead > 0 { // the clock cannot replace the fencing token yet
		remove = swap(k.record, s.stored, string(record.Encode(record.Record{Fence: s.record.Fence})), max(ahead, ahead+time.Second))
	}
	_, err = b.do(ctx, remove, []any{"CAD", k.period, s.period}, []any{"HDEL", k.meta, "f"}, []any{"ZREM", k.index, name})
	return err
}
