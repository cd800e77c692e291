package zookeeper

import (
	"context"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/queue"
)

// Revoke marks the entry of a dlock run, which then stops its command. It deletes a detached lock, and
// any lock if immediately is set.
func (b *Backend) Revoke(ctx context.Context, name, prefix string, immediately bool) (backend.Holder, error) {
	l, err := b.openLock(name)
	if err != nil {
		return backend.Holder{}, err
	}
	found, err := l.list(ctx)
	if err != nil {
		return backend.Holder{}, err
	}
	holders := found.entries[:queue.Holders(queueOf(found.entries))]
	e, err := backend.Match(holders, func(e entry) string { return e.token }, prefix)
	if err != nil {
		return backend.Holder{}, err
	}
	for {
		d, err := l.readUnexpired(ctx, e)
		switch {
		case err != nil:
		case immediately || e.detached:
			err = l.remove(ctx, e)
		case !d.Revoked:
			data := d.entryData
			data.Revoked, data.RevokedBy = true, backend.Revoker(ctx)
			_, err = l.rewrite(ctx, e, data, d.stat.Version)
		}
		if err == nil {
			return showHolder(e, d.storedEntry, time.Now().UnixMilli()), nil
		} else if !is(err, zk.ErrBadVersion) {
			return backend.Holder{}, lostWithNode(err)
		}
	}
}
