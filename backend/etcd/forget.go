package etcd

import (
	"context"
	"errors"
	"fmt"

	"github.com/dlock/dlock/backend"
)

// Forget deletes the last run and the period of a free lock.
func (b *Backend) Forget(ctx context.Context, name string) error {
	for {
		s, err := b.load(ctx, name)
		if err == nil {
			_, _, err = decodePeriod(s.period, 0)
		}
		switch {
		case err != nil && !errors.Is(err, backend.ErrDamagedPeriod):
			return err
		case len(s.entries) > 0:
			return fmt.Errorf("%w: the lock %s is in use", backend.ErrInvalid, name)
		}
		r, err := b.txn(ctx, txn{Compare: []object{created(below(s.keys.queue), "LESS", s.revision+1)}, Success: []object{remove(below(s.keys.runs))}})
		if r.ok || err != nil {
			return err
		}
	}
}
