package consul

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
	"github.com/dlock/dlock/internal/boottime"
)

// If Consul loses its data, a holder's entry vanishes while its job is still running, and the lock looks free. To tell that
// from a release, a waiter remembers the entries ahead of it and their TTLs. If it then finds its own entry gone too early, or
// Consul's index lower than before, it suspects a loss (Suspect). It looks for the remembered entries (Compare), and waits
// for the TTL of any that may not have left by itself.

// loseSession notes that the session or its entry is gone. That has no ordinary cause before the end of its TTL.
func (a *acquisition) loseSession() {
	if a.created != 0 && a.session != nil && boottime.Now() < a.session.renewed.Add(a.session.ttl) {
		a.memory.Suspect()
	}
	a.session = nil
}

// noticeLoss finds out whether the entries before ours have vanished. If ours has, it destroys its session and returns
// errSession. Fencing tokens come from Consul's index, so if that has gone back, it also writes until the index has caught up.
func (a *acquisition) noticeLoss(ctx context.Context, v *view) error {
	own := v.entry(a.id())
	switch {
	case own == nil && a.created == 0:
		return nil
	case own == nil:
		a.b.destroySession(ctx, a.session.id)
		return errSession
	case own.pair.CreateIndex < a.created: // the servers have started without their data
		a.memory.Suspect()
	}
	a.memory.Compare(func(id string) bool {
		return v.entry(id) != nil || v.lock != nil && v.lock.Session == id || a.hasLeft(v, id)
	})
	err := queued.CatchUp(own.pair.CreateIndex, a.created, func() (uint64, error) {
		r, err := a.b.txn(ctx, put(a.keys.waiting(), uuid.NewString())) // only a new value gets a new index
		if err != nil || len(r.pairs) == 0 {
			return 0, cmp.Or(err, errChanged)
		}
		return r.pairs[0].ModifyIndex, nil
	}, a.b.opts.Warn)
	if err == nil {
		a.created = own.pair.CreateIndex
	}
	return err
}

// hasLeft reports whether a missing entry has left in the usual way. A later entry that still exists shows that, since a wipe
// or an older state would lack it too. The end of our own session says little: a restart of the agent also causes it.
func (a *acquisition) hasLeft(v *view, id string) bool {
	i := slices.IndexFunc(a.before, func(e *entry) bool { return e.id == id })
	return i >= 0 && slices.ContainsFunc(a.before[i+1:], func(later *entry) bool {
		now := v.entry(later.id)
		return now != nil && now.pair.CreateIndex == later.pair.CreateIndex
	})
}

// remember notes the entries before ours. It assumes our own TTL for the session of another program.
func (a *acquisition) remember(v *view, holders []backend.Holder) {
	ttls, own := map[string]time.Duration{}, a.id()
	a.before = nil
	for _, e := range v.entries {
		if e.id == own {
			break
		}
		a.before = append(a.before, e)
		ttls[e.id] = e.TTL
		if !e.legacy && e.Until == 0 { // the lock-delay limits neither a detached lock nor a lease of the first release
			ttls[e.id] = (&session{ttl: e.TTL, delay: e.Delay}).lease().TTL
		}
	}
	if v.lock != nil && v.lock.Session != "" && v.exclusive == nil && v.group == nil {
		ttls[v.lock.Session] = a.session.ttl
	}
	a.memory.Remember(ttls, holders)
}
