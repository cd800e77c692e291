package consul

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
)

// Consul doesn't refuse to read a tree of keys. It leaves out those that the token may not read, so a hidden lock looks free.

// unseen returns a key from each directory of the lock that may be either empty or hidden.
func (v *view) unseen() (list []string) {
	if v.lock == nil {
		list = append(list, v.keys.lock())
	}
	if !v.queueSeen {
		list = append(list, v.keys.period())
	}
	return list
}

// checkReadable returns ErrDenied unless the token may read all of these keys, which need not exist. Consul tests the
// permission for each check of an index before it runs the transaction, whose outcome doesn't matter here.
func (b *Backend) checkReadable(ctx context.Context, keys ...string) error {
	if len(keys) == 0 {
		return nil
	}
	var ops []*api.KVTxnOp
	for _, key := range keys {
		ops = append(ops, checkIndex(key, 0))
	}
	_, err := b.txn(ctx, ops...)
	return unchanged(err)
}

// checkList reports whether the token may read the whole namespace, after a list of it has shown so many locks. It returns
// ErrDenied if the list can't be trusted. A token that covers only some locks may list those.
func (b *Backend) checkList(ctx context.Context, shown int, filtered bool) (whole bool, err error) {
	dir := b.opts.directory()
	queues := dir + queueSuffix + "/"
	err = b.checkReadable(ctx, queues, queued.Join(dir, lockKey))
	switch {
	case errors.Is(err, backend.ErrDenied) && shown > 0:
		b.partial.Do(func() { b.opts.Warn("the ACL token may read only some locks, so others may be missing from the list") })
		return false, nil
	case err == nil && filtered:
		return false, &backend.ServiceError{Kind: backend.ErrDenied, Final: true, Unchanged: true,
			Msg: fmt.Sprintf("%s hides some locks from the ACL token; name the locks that you mean, or let the token read all keys below %q", b.opts.address(), queues)}
	}
	return err == nil, err
}
