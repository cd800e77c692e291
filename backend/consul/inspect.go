package consul

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
	"github.com/dlock/dlock/backend/queue"
	"github.com/dlock/dlock/backend/record"
	"github.com/dlock/dlock/internal/glance"
)

const (
	mostOps         = 64 // in one transaction
	parallelBatches = 2
)

// Inspect returns the state of locks. Without names, it returns all listed locks, and those with problems.
func (b *Backend) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	in := queued.Inspection{Names: names, Size: mostOps / 2, Parallel: parallelBatches}
	var idle map[string]bool
	if in.All = len(names) == 0; in.All {
		var err error
		if idle, err = b.names(ctx); err != nil {
			return nil, err
		}
		in.Names, in.Size = slices.Sorted(maps.Keys(idle)), mostOps
	}
	in.Read = func(ctx context.Context, names []string) ([]backend.Status, error) {
		return b.inspect(ctx, names, idle)
	}
	return in.Run(ctx)
}

// inspect reads several locks. For idle ones, the queue is enough, unless somebody has come since.
func (b *Backend) inspect(ctx context.Context, names []string, idle map[string]bool) (list []backend.Status, err error) {
	views := map[string]*view{}
	if err := b.readMany(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !idle[name] }), false, views); err != nil {
		return nil, err
	}
	rest := slices.DeleteFunc(slices.Sorted(slices.Values(names)), func(name string) bool { return idle[name] && len(views[name].entries) == 0 })
	for batch := range slices.Chunk(slices.Compact(rest), mostOps/2) {
		if err := b.readMany(ctx, batch, true, views); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		s := views[name].status(b.clock.Now())
		b.describeForeign(ctx, s.Holders)
		list = append(list, s)
	}
	return list, nil
}

// readMany reads the queues of different locks in one transaction, and with whole also their other keys.
func (b *Backend) readMany(ctx context.Context, names []string, whole bool, into map[string]*view) error {
	if len(names) == 0 {
		return nil
	}
	var locks []keys
	var ops []*api.KVTxnOp
	for _, name := range names {
		k, err := b.keys(name)
		if err != nil {
			return err
		}
		locks, ops = append(locks, k), append(ops, readTree(k.queueDir))
		if whole {
			ops = append(ops, readTree(k.lockDir))
		}
	}
	r, err := b.txn(ctx, ops...)
	var unseen []string
	for _, k := range locks {
		into[k.name] = newView(k, r.pairs)
		unseen = append(unseen, into[k.name].unseen()...)
	}
	if err != nil || !whole || glance.Is(ctx) {
		return err
	}
	return b.checkReadable(ctx, unseen...)
}

// names returns all locks with a key, and for each whether it is idle: it lacks the key that every holder needs.
// If the token may read only some locks, none counts as idle, since that key may be hidden.
func (b *Backend) names(ctx context.Context) (map[string]bool, error) {
	c, err := b.client()
	if err != nil {
		return nil, err
	}
	idle, dir := map[string]bool{}, b.opts.directory()
	filtered := false
	for _, d := range []struct{ dir, separator, key string }{{dir + queueSuffix + "/", "/", ""}, {queued.Join(dir, ""), "", lockKey}} {
		found, meta, err := c.KV().Keys(d.dir, d.separator, query(ctx))
		if err != nil {
			return nil, b.translate(ctx, c, err)
		}
		if d.key != lockKey { // only the directory of the queues is sure to contain nothing but these locks
			filtered = meta.ResultsFilteredByACLs
		}
		for _, key := range found {
			level, key, _ := strings.Cut(strings.TrimPrefix(key, d.dir), "/")
			if name, ok := decode(level); ok && key == d.key {
				idle[name] = key != lockKey
			}
		}
	}
	whole, err := b.checkList(ctx, len(idle), filtered)
	for name := range idle {
		idle[name] = idle[name] && whole
	}
	return idle, err
}

// status returns the state of the lock.
func (v *view) status(now record.Time) backend.Status {
	if v.newer != nil {
		return backend.Status{Name: v.keys.name, Err: v.newer}
	}
	s := backend.Status{Name: v.keys.name, Holders: v.holders(now), Last: queue.LastRun(v.endedRuns()).Status(now)}
	for _, h := range s.Holders {
		s.Fence = max(s.Fence, h.Fence)
	}
	if p := periodOf(v.period, now); p.Text != nil {
		s.Period = &p
	}
	if v.foreign != "" {
		s.Problems = []string{v.foreignProblem()}
	}
	for _, e := range v.entries {
		if !v.holds(e) {
			s.Waiters = append(s.Waiters, backend.Waiter{Owner: e.Owner, Mode: e.Mode, Waiting: now.Sub(e.Since)})
		}
	}
	return s
}

// show returns the state of a holder.
func (v *view) show(e *entry, now record.Time) backend.Holder {
	h := backend.Holder{
		Token: e.Token, Owner: e.Owner, Mode: e.Mode, Fence: e.fence(), Revoked: e.Revoked, Held: now.Sub(e.Since), Leased: true, Left: e.TTL,
		Extra: 2*e.TTL - e.lasts() + e.Delay, Tail: e.Owner.MinHold,
	}
	if e.Until != 0 { // on the clock of the agent that the renewing process used
		h.Left = min(max(time.Millisecond, e.Until.Sub(now)), e.lasts())
		h.Extra = v.latestEnd(e, now) - h.Left
	}
	return h
}

// clockNoise is how far the end of a session may be from its estimate. An agent only tells the time in whole seconds.
const clockNoise = 3 * time.Second

// latestEnd returns how long a detached lock can still keep others out, unless it's renewed.
func (v *view) latestEnd(e *entry, now record.Time) time.Duration {
	whole, delay := 2*e.TTL, e.Delay
	end := e.Until.Add(whole - e.lasts())
	left := min(whole, end.Sub(now))
	if now.Sub(end) > clockNoise { // a new leader has restarted the session's timer
		left = whole
	}
	if v.group != nil {
		delay = v.group.Delay
		if len(v.group.Members) > 1 || v.lock.ModifyIndex > e.pair.ModifyIndex { // other readers have renewed the group's session
			left = whole
		}
	}
	return max(left, time.Second) + delay
}

// sessionReason starts the Reason of a holder that is another program. The rest is its session.
const sessionReason = "session "

// holders returns the holders of the lock, including other programs, and sessions that have not
// ended yet after a crash.
func (v *view) holders(now record.Time) (list []backend.Holder) {
	known := map[string]bool{}
	for _, e := range v.entries {
		if v.holds(e) {
			list = append(list, v.show(e, now))
			known[e.session] = true
		}
	}
	foreign := func(mode backend.Mode, reason string) {
		list = append(list, backend.Holder{Owner: backend.Owner{Kind: backend.Foreign, Reason: reason}, Mode: mode, Held: -1})
	}
	const crashed = "it ended without releasing; Consul frees the lock after its TTL and lock-delay"
	switch {
	case v.lock == nil:
	case v.semaphore != nil:
		mode := backend.Mode{Kind: backend.Slots, N: max(1, v.semaphore.Limit)}
		for id := range v.slotSessions() {
			if v.slotHolders[id] == nil {
				foreign(mode, crashed)
			} else if !known[id] {
				foreign(mode, sessionReason+id)
			}
		}
	case v.lock.Session == "", len(list) > 0:
	case v.group != nil:
		foreign(backend.Mode{Kind: backend.Shared}, crashed)
	default:
		foreign(backend.Mode{Kind: backend.Exclusive}, sessionReason+v.lock.Session)
	}
	return list
}

// describeForeign adds to holders that are other programs what Consul knows about their sessions:
// the host, and the name, which contains the command of `consul lock`.
func (b *Backend) describeForeign(ctx context.Context, holders []backend.Holder) {
	c, err := b.client()
	if err != nil {
		return
	}
	for i := range holders {
		o := &holders[i].Owner
		id, ok := strings.CutPrefix(o.Reason, sessionReason)
		if o.Kind != backend.Foreign || !ok {
			continue
		}
		if s, _, err := c.Session().Info(id, query(ctx)); err == nil && s != nil { // the token may lack the right to read it
			o.Host, o.Reason = s.Node, strings.TrimPrefix(s.Name+", ", ", ")+o.Reason
		}
	}
}
