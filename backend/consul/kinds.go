package consul

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
)

// kind knows how Consul's keys represent one kind of lock. The changes that it returns fail if
// the lock has changed since v was read.
type kind interface {
	// holds reports whether e holds the lock.
	holds(v *view, e *entry) bool
	// take takes the lock for a session. The error is errTaken if others hold it.
	take(ctx context.Context, b *Backend, v *view, s *session, in info) (change, error)
	// release releases the lock of e without a lock-delay.
	release(ctx context.Context, b *Backend, v *view, e *entry) (change, error)
	// move replaces the session of e, which holds the lock. The new description of e is in.
	move(ctx context.Context, b *Backend, v *view, e *entry, to *session, in info) (change, error)
}

// errTaken means that a holder outside the queue has the lock: another program, or a session that
// has not ended yet after a crash.
var errTaken = errors.New("the lock's key is taken")

func kindOf(mode backend.Mode) kind {
	switch mode.Kind {
	case backend.Shared:
		return shared{}
	case backend.Slots:
		return slots{}
	}
	return exclusive{}
}

// exclusive locks are those of api.Lock: the holder's session locks the key.
type exclusive struct{}

func (exclusive) holds(v *view, e *entry) bool { return v.lock != nil && v.lock.Session == e.session }

func (exclusive) take(_ context.Context, _ *Backend, v *view, s *session, in info) (change, error) {
	if v.lock != nil && v.lock.Session == s.id { // a holder of the first release has passed it on
		return change{ops: []*api.KVTxnOp{checkUnchanged(v.lock), lock(v.lock.Key, s.id, in)}}, nil
	}
	ops, err := v.checkFree(s)
	return change{ops: append(ops, lock(v.keys.lock(), s.id, in))}, err
}

func (exclusive) release(_ context.Context, _ *Backend, v *view, e *entry) (change, error) {
	free := remove(v.lock.Key)
	if v.exclusive == nil || v.exclusive.Token != e.Token {
		// Somebody has overwritten the key. Unlock it with its new value, so that it stays when the
		// session ends.
		free = &api.KVTxnOp{Verb: api.KVUnlock, Key: v.lock.Key, Session: e.session, Value: v.lock.Value, Flags: v.lock.Flags}
	}
	return change{ops: []*api.KVTxnOp{checkUnchanged(v.lock), free, remove(e.pair.Key)}, obsolete: []string{e.session}}, nil
}

func (exclusive) move(_ context.Context, _ *Backend, v *view, e *entry, to *session, in info) (change, error) {
	ops := append([]*api.KVTxnOp{checkUnchanged(v.lock)}, relock(v.lock.Key, e.session, to.id, in)...)
	return change{ops: append(ops, relock(e.pair.Key, e.session, to.id, in)...), obsolete: []string{e.session}}, nil
}

// relock passes a key from one session to another.
func relock(key, from, to string, v any) []*api.KVTxnOp {
	return []*api.KVTxnOp{unlock(key, from, v), lock(key, to, v)}
}

// checkLock returns an operation that fails if the lock's key has changed.
func (v *view) checkLock() *api.KVTxnOp {
	if v.lock == nil {
		return checkMissing(v.keys.lock())
	}
	return checkUnchanged(v.lock)
}

// checkFree returns operations that fail unless the lock is free.
func (v *view) checkFree(s *session) ([]*api.KVTxnOp, error) {
	crashed, live := v.slots()
	if (v.lock != nil && v.lock.Session != "") || live > 0 {
		return nil, errTaken
	}
	return append(v.checkDelays(s, crashed), v.checkLock()), nil
}

// shared holders form a group. The group has a session that locks the lock's key, so that other
// programs see an exclusive lock. All members renew that session. Its TTL and its lock-delay are
// the longest that any member needs.
type shared struct{}

func (shared) holds(v *view, e *entry) bool {
	if v.group == nil || v.group.Ended {
		return false
	}
	_, ok := v.group.Members[e.Token]
	return ok
}

func (shared) take(ctx context.Context, b *Backend, v *view, s *session, in info) (change, error) {
	g := group{Shared: true, Members: map[string]member{}}
	if v.group != nil {
		g = v.liveGroup()
	}
	if g.Ended {
		return change{}, errTaken
	}
	g.Members[in.Token] = member{TTL: s.ttl, Delay: s.delay}
	return b.replaceGroup(ctx, v, s, g)
}

func (shared) release(ctx context.Context, b *Backend, v *view, e *entry) (change, error) {
	g := v.liveGroup()
	delete(g.Members, e.Token)
	switch {
	case len(g.Members) > 0:
		c, err := b.replaceGroup(ctx, v, nil, g)
		c.ops, c.obsolete = append(c.ops, remove(e.pair.Key)), append(c.obsolete, e.session)
		return c, err
	case g.CrashDelay > 0:
		// End the group's session while it locks the key, so that the lock-delay applies. The entry
		// stays in the queue until then. Otherwise the next waiter could ask for the lock too early.
		g.Ended = true
		return change{ops: []*api.KVTxnOp{replace(v.lock, g)}, obsolete: []string{v.lock.Session, e.session}}, nil
	}
	return change{ops: []*api.KVTxnOp{checkUnchanged(v.lock), remove(v.lock.Key), remove(e.pair.Key)}, obsolete: []string{v.lock.Session, e.session}}, nil
}

func (shared) move(ctx context.Context, b *Backend, v *view, e *entry, to *session, in info) (change, error) {
	g := v.liveGroup()
	g.Members[e.Token] = member{to.ttl, to.delay, g.Members[e.Token].unknown}
	c, err := b.replaceGroup(ctx, v, nil, g)
	c.ops, c.obsolete = append(c.ops, relock(e.pair.Key, e.session, to.id, in)...), append(c.obsolete, e.session)
	return c, err
}

// liveGroup returns a copy of the group without members that crashed. Their lock-delay remains.
func (v *view) liveGroup() group {
	g := *v.group
	g.Members = maps.Clone(g.Members)
	maps.DeleteFunc(g.Members, func(token string, m member) bool {
		e := v.find(func(e *entry) bool { return e.Token == token })
		g.legacy = g.legacy || e != nil && e.legacy
		crashed := e == nil && v.newer == nil // the entries of a later release are unknown
		if crashed {
			g.CrashDelay = max(g.CrashDelay, m.Delay)
		}
		return crashed
	})
	return g
}

// replaceGroup stores the group. If its session does not fit, the group gets a new one. For a new
// group, s is the session of its first member, and the change fails unless the lock is free.
func (b *Backend) replaceGroup(ctx context.Context, v *view, s *session, g group) (change, error) {
	ttl, delay := g.needs()
	if v.group != nil && g.TTL == ttl && g.Delay == delay {
		return change{ops: []*api.KVTxnOp{replace(v.lock, g)}}, nil
	}
	wanted := session{ttl: ttl, delay: delay}
	if v.group != nil && g.TTL == ttl { // a member whose step starts or ends must not take the others to its node
		node, err := b.nodeOf(ctx, v.lock.Session)
		if err != nil {
			return change{}, err
		}
		wanted.node = node
	}
	g.TTL, g.Delay = ttl, delay
	var c change
	if v.group != nil {
		c.ops = []*api.KVTxnOp{checkUnchanged(v.lock), unlock(v.lock.Key, v.lock.Session, g)}
		c.obsolete = []string{v.lock.Session}
	} else {
		ops, err := v.checkFree(s)
		if err != nil {
			return c, err
		}
		c.ops = ops
	}
	made, err := b.newSession(ctx, v.keys.name+" (shared)", wanted)
	if err != nil {
		return c, err
	}
	c.created = []string{made.id}
	c.ops = append(c.ops, lock(v.keys.lock(), made.id, g))
	return c, nil
}

// needs returns the longest TTL and the longest lock-delay that any member needs, including the
// lock-delays of members that crashed.
func (g group) needs() (ttl, delay time.Duration) {
	delay = g.CrashDelay
	for _, m := range g.Members {
		ttl, delay = max(ttl, m.TTL), max(delay, m.Delay)
	}
	return ttl, delay
}
