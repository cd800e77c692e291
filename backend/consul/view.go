package consul

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
	"github.com/dlock/dlock/backend/rules/queue"
	"github.com/dlock/dlock/internal/text"
)

// view is the state of one lock at one moment.
type view struct {
	keys      keys
	entries   []*entry // the queue, which starts with the holders
	waiting   *api.KVPair
	yield     *api.KVPair
	period    *api.KVPair
	runs      []queue.StoredRun
	queueSeen bool // Consul has shown a key of the queue

	lock        *api.KVPair // the lock's key, or nil
	exclusive   *info       // its value if dlock holds the lock exclusively
	group       *group      // its value if shared holders have the lock
	semaphore   *semaphore  // its value if slots are used
	slotHolders map[string]*api.KVPair
	foreign     string // a key that dlock would have to overwrite, but that does not belong to a lock
	newer       error  // set if a later release has written one of the keys
}

// entry is the key of a waiter or holder in the queue.
type entry struct {
	info
	id      string // see entryID
	session string
	pair    *api.KVPair
}

// load reads the lock with this name, and refuses one that dlock must not change.
func (b *Backend) load(ctx context.Context, name string) (*view, error) {
	k, err := b.keys(name)
	if err != nil {
		return nil, err
	}
	v, err := b.read(ctx, k, "")
	if err != nil {
		return nil, err
	}
	return v, v.refuseForeign()
}

// read reads a lock. With an id, it reads only that entry of the queue. The error is ErrDenied if the lock is hidden.
func (b *Backend) read(ctx context.Context, k keys, id string) (*view, error) {
	v, err := b.readUnchecked(ctx, k, id)
	if err != nil {
		return nil, err
	}
	return v, b.checkReadable(ctx, v.unseen()...)
}

// readUnchecked is read in one request. A lock that the token may not read looks free.
func (b *Backend) readUnchecked(ctx context.Context, k keys, id string) (*view, error) {
	r, err := b.txn(ctx, readTree(k.entry(id)), readTree(k.lockDir))
	if err != nil {
		return nil, unchanged(err)
	}
	return newView(k, r.pairs), nil
}

// newView interprets the keys of a lock.
func newView(k keys, pairs []*api.KVPair) *view {
	v := &view{keys: k, slotHolders: map[string]*api.KVPair{}}
	others := map[string]bool{} // keys that do not belong to a semaphore
	for _, p := range pairs {
		if id, ok := strings.CutPrefix(p.Key, k.queueDir); ok {
			v.addQueueKey(id, p)
			continue
		}
		switch name, ok := strings.CutPrefix(p.Key, k.lockDir); {
		case !ok:
		case name == lockKey:
			v.setLock(p)
		case p.Flags != api.SemaphoreFlagValue:
			others[name] = true
		case p.Session == name:
			v.slotHolders[name] = p
		}
	}
	v.setRuns(pairs, "")
	v.completeHolder()
	crashed, _ := v.slots()
	for _, id := range crashed {
		if others[id] {
			v.foreign = k.slot(id)
		}
	}
	slices.SortStableFunc(v.entries, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.pair.CreateIndex, b.pair.CreateIndex), cmp.Compare(a.id, b.id))
	})
	return v
}

func (v *view) addQueueKey(id string, p *api.KVPair) {
	v.queueSeen = true
	switch e := (&entry{id: id, session: p.Session, pair: p}); {
	case id == waitingKey:
		v.waiting = p
	case id == yieldKey:
		v.yield = p
	case id == periodKey:
		v.period = p
	case p.Session != "" && v.decoded(e.decode(p.Value)) && e.Token != "":
		v.entries = append(v.entries, e)
	}
}

// decoded reports whether a value was decoded without an error, and notes a newer format.
func (v *view) decoded(err error) bool {
	if queued.IsNewer(err) {
		v.newer = err
	}
	return err == nil
}

// setLock interprets the lock's key. Its flags show whether it belongs to a lock, as for api.Lock.
func (v *view) setLock(p *api.KVPair) {
	v.lock = p
	switch in, g, sem := (info{}), (group{}), (semaphore{}); {
	case p.Flags == api.SemaphoreFlagValue:
		if len(p.Value) > 0 && json.Unmarshal(p.Value, &sem) != nil {
			v.foreign, sem = p.Key, semaphore{}
		}
		v.semaphore = &sem
	case p.Flags != api.LockFlagValue:
		v.foreign = p.Key
	case p.Session == "":
	// Decode only a value that has dlock's keys. Another program's "version" would otherwise count as a newer format of dlock.
	case bytes.Contains(p.Value, []byte(`"members"`)) && v.decoded(g.decode(p.Value)) && g.Shared:
		v.group = &g
	case bytes.Contains(p.Value, []byte(`"token"`)) && v.decoded(in.decode(p.Value)) && in.Token != "":
		v.exclusive = &in
	}
}

// refuseForeign returns an error if taking the lock would overwrite data of another program, or of a later release.
func (v *view) refuseForeign() error {
	if v.foreign == "" {
		return v.newer
	}
	return fmt.Errorf("%w: %s", backend.ErrInvalid, v.foreignProblem())
}

func (v *view) foreignProblem() string {
	return fmt.Sprintf("the key %s holds data that is not a lock, and dlock does not touch it; use another lock name or prefix, or look at the data: consul kv get %s", v.foreign, text.ShellQuote(v.foreign))
}

// modes returns the queue for package queue.
func (v *view) modes() []queue.Entry {
	var list []queue.Entry
	for _, e := range v.entries {
		list = append(list, queue.Entry{Mode: e.Mode})
	}
	return list
}

// find returns the first entry for which is returns true, or nil.
func (v *view) find(is func(*entry) bool) *entry {
	if i := slices.IndexFunc(v.entries, is); i >= 0 {
		return v.entries[i]
	}
	return nil
}

// entry returns the entry with an id, or nil.
func (v *view) entry(id string) *entry { return v.find(func(e *entry) bool { return e.id == id }) }

// holds reports whether e holds the lock.
func (v *view) holds(e *entry) bool { return e.Held && kindOf(e.Mode).holds(v, e) }

// holder returns the entry that holds the lock with a token, or nil.
func (v *view) holder(token string) *entry {
	return v.find(func(e *entry) bool { return e.Token == token && v.holds(e) })
}

// fence returns the fencing token of a holder.
func (e *entry) fence() uint64 {
	if e.Fence != 0 {
		return e.Fence
	}
	return e.pair.ModifyIndex
}
