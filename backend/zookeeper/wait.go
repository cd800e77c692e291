package zookeeper

import (
	"context"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend/rules/queue"
)

// watch watches the entries that our entry waits for.
func (w *waiter) watch(ctx context.Context, entries []entry, d queue.Decision) error {
	for n, i := range d.Watch {
		changes := entries[i].detached || d.Changes && n == len(d.Watch)-1
		if err := w.watchEntry(ctx, entries[i], changes); err != nil {
			return err
		}
	}
	return nil
}

// watchEntry watches an entry, unless it is watched already. The error is zk.ErrNoNode or errChanged if the
// queue has changed since we looked at it.
//
// If only the end of the entry matters, watchEntry watches the children of its node, which never has any.
// That does not wake us at each renewal.
func (w *waiter) watchEntry(ctx context.Context, e entry, changes bool) error {
	w.s.listen(w.use, w.dir+"/"+e.node)
	if events, ok := w.watches[e.node]; ok && !tryReceive(events) {
		return nil
	}
	delete(w.watches, e.node)
	if !changes {
		events, err := watch(ctx, w.s, w.dir+"/"+e.node, func(c *zk.Conn) (<-chan zk.Event, error) {
			_, _, events, err := c.ChildrenW(w.dir + "/" + e.node)
			return events, err
		})
		if err == nil {
			w.watches[e.node] = events
		}
		return err
	}
	now, events, err := w.readAndWatch(ctx, e.node)
	if err != nil {
		return err
	}
	w.watches[e.node] = events
	if !e.detached && now.Held {
		return errChanged
	}
	return nil
}

// tryReceive takes an event from the channel without waiting, and reports whether there was one.
func tryReceive[T any](events <-chan T) bool {
	select {
	case <-events:
		return true
	default:
		return false
	}
}

// wait blocks until the lock may be ours: a watched entry has changed or is gone, a lease may have ended, or
// the connection was lost and is back.
//
// If there are credentials, it also returns now and then without any of these: the server sends no events
// about nodes that a user may not read any more, so the caller has to look.
func (w *waiter) wait(ctx context.Context) error {
	limit := w.nextEnd
	if w.b.opts.AuthScheme != "" {
		limit = minPositive(limit, w.timeout/2)
	}
	var timer <-chan time.Time
	if limit > 0 {
		timer = time.After(limit)
	}
	select {
	case <-w.use.changed:
	case <-w.s.life.Done():
	case <-timer:
	case <-ctx.Done():
		if up, why := w.s.isUp(); !up {
			return w.b.noAnswer(why, context.Cause(ctx))
		}
		return context.Cause(ctx)
	}
	return nil
}
