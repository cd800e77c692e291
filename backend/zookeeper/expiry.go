package zookeeper

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// evict deletes those of these detached entries whose lease has ended. If there were any, the error is errChanged.
// Otherwise evict returns the time until the first lease may end, or 0 without entries.
func (l lock) evict(ctx context.Context, detached []entry) (next time.Duration, err error) {
	const soon = 5 * time.Millisecond // the clock of the server may be a little slower than ours
	if len(detached) == 0 {
		return 0, nil
	}
	now, err := l.b.serverClock(ctx, l.s)
	if err != nil {
		return 0, err
	}
	changed := error(nil)
	for _, e := range detached {
		d, err := l.read(ctx, e)
		if err == nil {
			err = l.expire(ctx, e, d, now)
		}
		if err == nil {
			next = minPositive(next, d.left(now.Mtime)+soon)
		} else if errors.Is(err, errChanged) {
			changed = errChanged
		} else {
			return 0, err
		}
	}
	return next, changed
}

// expire deletes a detached entry if its lease had ended at the time now. It returns nil only if the lease goes on as d says.
func (l lock) expire(ctx context.Context, e entry, d storedEntry, now *zk.Stat) (err error) {
	switch {
	case epoch(now.Mzxid) < epoch(d.stat.Mzxid): // an election since we read the time
	case epoch(now.Mzxid) > epoch(d.stat.Mzxid):
		err = l.restartLease(ctx, e, d, now)
	case d.left(now.Mtime) > 0:
		return nil
	default: // if the holder has renewed its lease, or another waiter was faster, the version or the node is gone
		_, err = l.multi(ctx, l.deletions(e.nodes(), d.stat.Version)...)
	}
	return cmp.Or(err, errChanged)
}

// sighting is an entry whose lease was still running when it was read or written.
type sighting struct {
	storedEntry
	until boottime.Instant // the lease lasts at least until then, or zero if that is unknown
}

// serverNow is the result of serverClock.
type serverNow struct {
	stat  *zk.Stat // nil if the server refuses it, as it does for a user without rights above the lock's node
	asked boottime.Instant
}

func (l lock) now(ctx context.Context) (now serverNow, err error) {
	now.asked = l.b.clock()
	if now.stat, err = l.b.serverClock(ctx, l.s); backend.Unchanged(err) {
		err = nil
	}
	return now, err
}

// readUnexpired reads an entry. If it is a detached one whose lease has ended, it deletes it, and the error is zk.ErrNoNode.
// If the server refuses that, the lease lasts until a waiter ends it.
func (l lock) readUnexpired(ctx context.Context, e entry) (sighting, error) {
	var now serverNow
	if e.detached {
		var err error
		if now, err = l.now(ctx); err != nil {
			return sighting{}, err
		}
	}
	return l.readUnexpiredAt(ctx, e, now)
}

// readUnexpiredAt is readUnexpired for a caller that has just asked for the time.
func (l lock) readUnexpiredAt(ctx context.Context, e entry, now serverNow) (sighting, error) {
	d, err := l.read(ctx, e)
	if err != nil || now.stat == nil {
		return sighting{storedEntry: d}, err
	}
	switch err := l.expire(ctx, e, d, now.stat); {
	case err == nil:
		return sighting{d, now.asked.Add(d.left(now.stat.Mtime))}, nil
	case is(err, errChanged, zk.ErrBadVersion):
		return l.readUnexpired(ctx, e)
	case backend.Unchanged(err) && !is(err, zk.ErrNoNode):
		return sighting{storedEntry: d}, nil
	default:
		return sighting{}, err
	}
}

// restartLease lets a lease begin again on the clock of the present leader, since the time of an earlier leader comes from
// another machine. The new start is stored. Otherwise the lease would never end for runs that do not wait.
func (l lock) restartLease(ctx context.Context, e entry, d storedEntry, now *zk.Stat) error {
	data := d.entryData
	data.Until = now.Mtime + d.lease().Milliseconds()
	_, err := l.rewrite(ctx, e, data, d.stat.Version)
	return err
}

func minPositive(a, b time.Duration) time.Duration {
	if a == 0 {
		return b
	}
	return min(a, b)
}
