package etcd

import (
	"context"
	"errors"

	"github.com/dlock/dlock/backend"
)

// Revoke takes the lock away from the holder whose token starts with prefix. It marks the entry of a dlock run, which
// then stops its command, unless immediately is set.
func (b *Backend) Revoke(ctx context.Context, name, prefix string, immediately bool) (backend.Holder, error) {
	for {
		s, err := b.load(ctx, name)
		if err != nil {
			return backend.Holder{}, err
		}
		e, err := backend.Match(s.holders(), func(e entry) string { return e.Token }, prefix)
		if err != nil {
			return backend.Holder{}, err
		}
		done, same := e.Revoked && !immediately, unchanged(e.key, e.changed)
		switch {
		case done:
		case immediately || e.Owner.Kind == backend.Detached:
			done, err = b.evict(ctx, e, same)
		default:
			in := e.info
			in.Revoked, in.RevokedBy = true, backend.Revoker(ctx)
			var r result
			r, err = b.txn(ctx, txn{Compare: []object{same}, Success: []object{put(e.key, in, e.lease)}})
			done = r.ok
		}
		if done || err != nil && !errors.Is(err, errLease) {
			return e.show(b.clock.Now()), err
		}
	}
}
