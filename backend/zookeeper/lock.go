package zookeeper

import (
	"context"
	"errors"
	"path"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
)

// lock gives access to one lock through one session.
type lock struct {
	b      *Backend
	s      *session
	dir    string // the lock's node. The entries of its queue are below it
	runs   string // the node of its last run
	period string // the node of its period
}

func (b *Backend) lock(s *session, name string) lock {
	base := b.base()
	node := nodeName(base, name)
	return lock{b, s, base + "/" + node, base + "/" + runsNode + "/" + node, base + "/" + periodsNode + "/" + node}
}

// openLock returns a lock through the common session.
func (b *Backend) openLock(name string) (lock, error) {
	if err := backend.CheckName(name); err != nil {
		return lock{}, err
	}
	s, err := b.shared()
	return b.lock(s, name), err
}

// state is a lock at one moment.
type state struct {
	entries []entry
	created int32   // number of nodes that were ever created below the lock's node. The next one gets this number
	missing bool    // the lock's node does not exist
	foreign bool    // the lock's node contains data of another program
	stat    zk.Stat // of the lock's node
	last    lastRun // only waiter.find reads it
}

// list reads the queue.
func (l lock) list(ctx context.Context) (state, error) {
	nodes, stat, err := fetch(ctx, l.s, (*zk.Conn).Children, l.dir)
	if is(err, zk.ErrNoNode) {
		return state{missing: true}, nil
	} else if err != nil {
		return state{}, l.b.lacks(err, l.dir, "read its children")
	}
	created := (stat.Cversion + stat.NumChildren) / 2 // Cversion counts the creations and the deletions
	return state{entries: parse(nodes), created: created, foreign: isForeign(&stat), stat: stat}, nil
}

// catchUp waits until the server of this session has all changes that the leader has made so far.
func (l lock) catchUp(ctx context.Context) error {
	err := l.s.do(ctx, func(c *zk.Conn) error { _, err := c.Sync(l.dir); return err })
	if is(err, zk.ErrNoNode) {
		return nil
	}
	return err
}

// isForeign reports whether another program uses a node, and not for a lock. An ephemeral node cannot have
// children. A node with data that never had any children may be a container. The server would delete it after its
// first child has gone, and does not say which nodes are containers.
func isForeign(stat *zk.Stat) bool {
	return stat.EphemeralOwner != 0 || stat.DataLength > 0 && stat.Cversion == 0
}

// anyVersion is the version for requests that do not depend on it.
const anyVersion = -1

// refusedChange says which change of several the server refused.
type refusedChange struct {
	index int
	error
}

// Unwrap returns the reason.
func (e *refusedChange) Unwrap() error { return e.error }

// multi makes several changes in one step. If the server refuses one, the error wraps a refusedChange, or names the
// right that this user lacks.
func (l lock) multi(ctx context.Context, changes ...any) ([]zk.MultiResponse, error) {
	results, err := call(ctx, l.s, func(c *zk.Conn) ([]zk.MultiResponse, error) {
		results, err := c.Multi(changes...)
		for i, r := range results {
			if r.Error != nil {
				return nil, &refusedChange{i, r.Error}
			}
		}
		return results, err
	})
	if err == nil {
		l.s.moved.Store(false)
	}
	refused, ok := errors.AsType[*refusedChange](err)
	if !ok {
		return results, err
	}
	switch c := changes[refused.index].(type) {
	case *zk.CreateRequest:
		err = l.b.lacks(err, path.Dir(c.Path), "create nodes below it")
	case *zk.DeleteRequest:
		err = l.b.lacks(err, path.Dir(c.Path), "delete nodes below it")
	case *zk.SetDataRequest:
		err = l.b.lacks(err, c.Path, "write it")
	}
	return nil, err
}

// delete deletes one node.
func (l lock) delete(ctx context.Context, node string) error {
	return l.s.do(ctx, func(c *zk.Conn) error { return c.Delete(node, anyVersion) })
}

// deletions returns the requests that delete nodes of the queue, if the first one has this version.
func (l lock) deletions(nodes []string, version int32) (changes []any) {
	for _, node := range nodes {
		changes = append(changes, &zk.DeleteRequest{Path: l.dir + "/" + node, Version: version})
		version = anyVersion
	}
	return changes
}

// remove deletes an entry, even if somebody has already deleted one of its nodes. The error is
// zk.ErrNoNode if that was the first one.
func (l lock) remove(ctx context.Context, e entry) error {
	_, err := l.multi(ctx, l.deletions(e.nodes(), anyVersion)...)
	if !is(err, zk.ErrNoNode) {
		return err
	}
	for i, change := range l.deletions(e.nodes(), anyVersion) {
		_, one := l.multi(ctx, change)
		if i == 0 || one != nil && !is(one, zk.ErrNoNode) {
			err = one
		}
	}
	return err
}

// Locate returns the servers and the node of a lock.
func (b *Backend) Locate(name string) []backend.Location {
	list := []backend.Location{
		queued.Servers(b.opts.Addrs),
		{What: "node", Value: b.lock(nil, name).dir, Source: queued.KeySource(b.opts.Chroot, b.opts.Namespace)},
	}
	if b.opts.Recipe != Mutex {
		list = append(list, backend.Location{What: "recipe", Value: string(b.opts.Recipe), Source: "URL"})
	}
	return list
}
