package zookeeper

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/rules/queue"
	"github.com/dlock/dlock/internal/boottime"
)

// detachedHold is a lock without a process. It lasts until its lease has ended by the clock of the
// server, and a waiter deletes it.
type detachedHold struct {
	lock
	entry entry
	fence uint64
	ttl   time.Duration
	lease backend.Lease // as granted, or zero after Attach

	seen *atomic.Pointer[sighting] // the entry as it was last, which saves reading it; nil inside if it is unknown
}

func (l lock) newDetachedHold(e entry, ttl time.Duration) *detachedHold {
	return &detachedHold{lock: l, entry: e, ttl: ttl, seen: new(atomic.Pointer[sighting])}
}

// detachment returns the requests that replace the ephemeral nodes of an entry by persistent ones with this data.
func (l lock) detachment(e entry, version int32, data entryData) []any {
	changes := l.deletions(e.nodes(), version)
	for _, node := range e.asDetached().nodes() {
		changes = append(changes, &zk.CreateRequest{Path: l.dir + "/" + node, Data: queued.Encode(data), Acl: l.b.opts.acl(), Flags: zk.FlagPersistent})
	}
	return changes
}

// Attach finds a detached lock by its token.
func (b *Backend) Attach(ctx context.Context, name, token string, ttl time.Duration) (backend.Hold, error) {
	l, err := b.openLock(name)
	if err != nil {
		return nil, err
	}
	var found state
	var now serverNow
	err = together(
		func() (err error) { found, err = l.list(ctx); return err },
		func() (err error) { now, err = l.now(ctx); return err })
	if err != nil {
		return nil, err
	}
	holders := queue.Holders(queueOf(found.entries))
	for i, e := range found.entries {
		switch {
		case token == "" || e.token != token:
		case e.detached:
			d, err := l.readUnexpiredAt(ctx, e, now)
			if err != nil {
				return nil, lostWithNode(err)
			}
			h := l.newDetachedHold(e, cmp.Or(ttl, backend.Millis(d.TTL)))
			h.fence = d.fence()
			h.seen.Store(&d)
			return h, nil
		case i < holders:
			return nil, backend.ErrRunning
		}
	}
	return nil, backend.ErrLost
}

// lostWithNode returns backend.ErrLost if err means that the node of the holder is gone.
func lostWithNode(err error) error {
	if is(err, zk.ErrNoNode) {
		return backend.ErrLost
	}
	return err
}

// Grant returns the token, the fencing token and the first lease.
func (h *detachedHold) Grant() backend.Grant {
	return backend.Grant{Token: h.entry.token, Fence: h.fence, Lease: h.lease}
}

// connected returns a copy of h with the common session, since the one before may have ended. h stays as it is, since a
// renewal may still run during the next request.
func (h detachedHold) connected() (_ *detachedHold, err error) {
	h.s, err = h.b.shared()
	return &h, err
}

// Renew extends the lease.
func (h *detachedHold) Renew(ctx context.Context) (backend.Lease, error) {
	h, err := h.connected()
	if err != nil {
		return backend.Lease{}, err
	}
	return h.extend(ctx, h.b.clock())
}

// recent returns the entry as it was last seen, or nil if its lease may have ended since. A write must check its version.
func (h *detachedHold) recent() *sighting {
	if seen := h.seen.Load(); seen != nil && h.b.clock() < seen.until {
		return seen
	}
	return nil
}

// extend makes the lease last for the TTL, and never shortens it. The version of the node decides between
// this and a waiter that deletes it.
func (h *detachedHold) extend(ctx context.Context, sent boottime.Instant) (backend.Lease, error) {
	for {
		before := h.recent()
		if before == nil || before.lease() > h.ttl { // the rest of a longer lease is only safe after a look at the epoch
			read, err := h.readUnexpired(ctx, h.entry)
			if err != nil {
				return backend.Lease{}, lostWithNode(err)
			}
			before = &read
		}
		data := before.entryData
		data.TTL = h.ttl.Milliseconds()
		data.Until = 0 // the time may come from the clock of an earlier leader
		if before.lease() > h.ttl {
			data.Until = before.stat.Mtime + before.lease().Milliseconds()
		}
		stat, err := h.rewrite(ctx, h.entry, data, before.stat.Version)
		if is(err, zk.ErrBadVersion) {
			h.seen.CompareAndSwap(before, nil)
			continue
		} else if err != nil {
			return backend.Lease{}, lostWithNode(err)
		}
		after := storedEntry{entryData: data, stat: *stat}
		ttl := h.ttl
		if epoch(before.stat.Mzxid) == epoch(stat.Mzxid) { // one clock has measured the rest of the lease before
			ttl = after.lease()
		}
		h.seen.Store(&sighting{after, sent.Add(ttl)})
		return backend.NewLease(sent, ttl, h.ttl), nil
	}
}

// Release deletes the lock. No command ran under it.
func (h *detachedHold) Release(ctx context.Context, _ *backend.Result) error {
	return contend.Release(ctx, func(ctx context.Context) error {
		h, err := h.connected()
		if err != nil {
			return err
		}
		if seen := h.recent(); seen != nil {
			if _, err := h.multi(ctx, h.deletions(h.entry.nodes(), seen.stat.Version)...); !is(err, zk.ErrBadVersion, zk.ErrNoNode) {
				return err
			}
		}
		if _, err := h.readUnexpired(ctx, h.entry); err != nil && !is(err, zk.ErrNoNode) { // remove deletes a second node
			return err
		}
		return lostWithNode(h.remove(ctx, h.entry))
	})
}
