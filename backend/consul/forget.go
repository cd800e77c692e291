package consul

import (
	"context"
	"fmt"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
)

// Forget deletes the last run and the period of a free lock.
func (b *Backend) Forget(ctx context.Context, name string) error {
	k, err := b.keys(name)
	if err != nil {
		return err
	}
	for {
		v, err := b.read(ctx, k, "")
		if err == nil {
			err = v.newer
		}
		if err != nil {
			return err
		}
		if len(v.holders(0))+len(v.entries) > 0 {
			return fmt.Errorf("%w: the lock %s is in use", backend.ErrInvalid, name)
		}
		ops := removeRuns(k, v.runs)
		for _, p := range []*api.KVPair{v.waiting, v.yield, v.period} {
			if p != nil {
				ops = append(ops, checkUnchanged(p), remove(p.Key))
			}
		}
		if len(ops) == 0 {
			return nil
		}
		ops = append(ops, checkMissing(k.waiting()), v.checkLock()) // nobody has come since
		if r, err := b.txn(ctx, ops...); err != nil || r.ok && len(v.runs) <= mostRemoved {
			return err
		}
	}
}
