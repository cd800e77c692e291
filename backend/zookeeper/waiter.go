package zookeeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/queue"
	"github.com/dlock/dlock/internal/boottime"
)

// errChanged means that the lock has changed since we looked at it.
var errChanged = errors.New("the lock has changed")

// waiter waits in the queue of a lock.
type waiter struct {
	lock
	use     *use
	req     backend.Request
	timeout time.Duration // of the session, as granted

	watches map[string]<-chan zk.Event // by node
	nextEnd time.Duration              // until the first lease ahead may end, or 0

	joined joined
	memory *memory
}

// joined describes how our entry came into the queue.
type joined struct {
	lease    backend.Lease    // that the request has proved, or zero if its answer was lost
	answered boottime.Instant // when the answer came
	node     *zk.Stat         // nil until the entry had to wait
}

func (b *Backend) newWaiter(req backend.Request) (*waiter, error) {
	s, u, err := b.share(req.WaitingTTL())
	if err != nil {
		return nil, err
	}
	return &waiter{lock: b.lock(s, req.Name), use: u, req: req, watches: map[string]<-chan zk.Event{}, memory: new(memory)}, nil
}

// data returns what the node of our entry contains.
func (w *waiter) data() entryData {
	return entryData{Token: w.req.Token, Owner: w.req.Owner, TTL: w.timeout.Milliseconds()}
}

// try takes the lock, or returns a *backend.BusyError if the queue does not allow that yet.
func (w *waiter) try(ctx context.Context) (backend.Hold, error) {
	var err error
	if w.timeout, err = w.s.granted(ctx); err != nil {
		return nil, err
	}
	for {
		hold, err := w.tryOnce(ctx)
		if !is(err, errChanged, zk.ErrBadVersion, zk.ErrNoNode) {
			return hold, err
		}
	}
}

// tryOnce joins the queue unless our entry is there, and takes the lock if the queue allows it. If
// somebody else changes the lock at the same time, the error is errChanged or one of the client library.
func (w *waiter) tryOnce(ctx context.Context) (backend.Hold, error) {
	tryReceive(w.use.changed) // an earlier change doesn't matter, since we are about to look at everything
	now, own, err := w.find(ctx)
	var started start
	if err == nil && own < 0 {
		if err := w.noticeLoss(ctx, now); err != nil {
			return nil, err
		}
		if err := w.refuseIfBusy(ctx, now); err != nil {
			return nil, err
		}
		if started, err = w.join(ctx, now); started.first.node != "" {
			now.last.stat.NumChildren++ // our run
			now, own = state{entries: []entry{started.first}, last: now.last}, 0
		} else if err == nil {
			now, own, err = w.find(ctx)
		}
	}
	switch {
	case err != nil:
		return nil, err
	case own < 0:
		return nil, errChanged
	}
	return w.decide(ctx, now, own, started)
}

// find reads the lock and returns the index of our entry, or -1. Unanswered requests may have created
// several. Then find deletes all but the first.
func (w *waiter) find(ctx context.Context) (now state, own int, err error) {
	var last lastRun
	err = together(
		func() (err error) { now, err = w.list(ctx); return err },
		func() (err error) {
			if !w.req.Detached {
				last, err = w.readLast(ctx)
			}
			return err
		})
	if err != nil {
		return now, -1, err
	}
	now.last, own = last, -1
	for i, e := range now.entries {
		switch {
		case e.token != w.req.Token:
		case own < 0:
			own = i
		default:
			if err := w.remove(ctx, e); err != nil {
				return now, -1, err
			}
			return now, -1, errChanged
		}
	}
	return now, own, nil
}

// refuseIfBusy returns a *backend.BusyError if the request must not wait, and the queue would not admit it. Such a request
// creates no entry. If the holder left just then, others would mistake that entry for the next holder.
func (w *waiter) refuseIfBusy(ctx context.Context, now state) error {
	if !w.req.NoWait || len(now.entries) == 0 {
		return nil
	}
	if err := w.catchUp(ctx); err != nil { // a follower may still show a holder that has left
		return err
	}
	now, own, err := w.find(ctx)
	if err != nil || own >= 0 {
		return cmp.Or(err, errChanged)
	}
	ours := entry{token: w.req.Token, mode: w.req.Mode, recipe: w.b.opts.Recipe}
	d, err := w.applyRules(ctx, append(now.entries, ours), len(now.entries))
	if err != nil || d.Admitted {
		return err
	}
	return w.busy(ctx, now.entries, d.Ahead)
}

// applyRules returns the decision of the queue for our entry, and deletes the expired entries in its way.
func (w *waiter) applyRules(ctx context.Context, entries []entry, own int) (d queue.Decision, err error) {
	for _, e := range entries {
		if e.recipe != w.b.opts.Recipe {
			return d, w.mixedRecipes()
		}
	}
	d = queue.Decide(queueOf(entries), own)
	var detached []entry
	for _, i := range d.Leases {
		detached = append(detached, entries[i])
	}
	w.nextEnd, err = w.evict(ctx, detached)
	if err == nil && d.Conflict >= 0 {
		err = backend.OtherSlots(w.req.Mode.N, entries[d.Conflict].mode.N)
	}
	return d, err
}

// decide takes the lock if the queue allows that. Otherwise it watches the entries that are in our way, and
// returns a *backend.BusyError.
func (w *waiter) decide(ctx context.Context, now state, own int, started start) (backend.Hold, error) {
	d, err := w.applyRules(ctx, now.entries, own)
	switch left := w.memory.Left(); {
	case err != nil:
		return nil, err
	case d.Admitted && left > 0:
		w.nextEnd = left
		return nil, w.memory.Busy()
	case d.Admitted && w.req.Detached:
		return w.detach(ctx, now.entries[own])
	case d.Admitted:
		return w.take(ctx, now, now.entries[own], started)
	}
	ours, err := w.read(ctx, now.entries[own])
	if err != nil {
		return nil, err
	}
	if ours.Held { // join has made a holder of our entry, but another one joined before us
		return nil, cmp.Or(w.leave(ctx), errChanged)
	}
	w.joined.node = &ours.stat
	if !w.req.NoWait {
		if err := together(func() error { return w.watch(ctx, now.entries, d) }, func() error { return w.rememberBase(ctx) }); err != nil {
			return nil, err
		}
	}
	return nil, w.busy(ctx, now.entries[:own], d.Ahead)
}

// nearWaiters is how many waiters before its own entry a waiter reads. It assumes its own TTL for the others.
const nearWaiters = 4

// busy remembers the entries before ours, and returns a *backend.BusyError with the holders.
func (w *waiter) busy(ctx context.Context, before []entry, ahead int) error {
	holders, data := len(before)-ahead, make([]storedEntry, len(before))
	var reads []func() error
	for i, e := range before {
		if i < holders || i >= len(before)-nearWaiters {
			reads = append(reads, func() (err error) {
				if data[i], err = w.read(ctx, e); i >= holders && errors.Is(err, backend.ErrDenied) {
					return nil // a waiter of another user
				}
				return err
			})
		}
	}
	if err := together(reads...); err != nil {
		return err
	}
	busy, ttls := &backend.BusyError{Ahead: ahead}, map[string]time.Duration{}
	for i, e := range before {
		ttls[e.node] = cmp.Or(data[i].lease(), w.timeout)
		if i < holders {
			busy.Holders = append(busy.Holders, showHolder(e, data[i], time.Now().UnixMilli()))
		}
	}
	w.memory.Remember(ttls, busy.Holders)
	return busy
}

func (w *waiter) mixedRecipes() error {
	return fmt.Errorf("%w: the queue below %s contains entries of Curator's InterProcessReadWriteLock and others, which do not exclude each other; use ?recipe=rwlock for all or for none",
		backend.ErrInvalid, w.dir)
}

// withdraw is leave for a request that has given up. Each request is sent by its own goroutine, so leave may overtake
// a canceled join, whose run would then count as crashed.
func (w *waiter) withdraw(ctx context.Context) error {
	if err := w.leave(ctx); err != nil || !w.use.unanswered {
		return err
	}
	w.s.awaitRequests(ctx) // won't take long, since the server has just answered
	return w.leave(ctx)
}

// leave deletes our entries, and the node of a run that has not begun.
func (w *waiter) leave(ctx context.Context) error {
	now, err := w.list(ctx)
	if err != nil {
		return err
	}
	for _, e := range now.entries {
		if e.token != w.req.Token {
			continue
		}
		if err := w.endRun(ctx, e.token, w.deletions(e.nodes(), anyVersion), lastRun{}, nil); err != nil && !errors.Is(err, backend.ErrLost) {
			return err
		}
	}
	return nil
}
