package zookeeper

import (
	"context"
	"strings"
	"unicode/utf8"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
)

// Nodes beside the locks. A percent sign in the name of a lock's node is always followed by two
// digits, so these names cannot be those of locks.
const (
	runsNode    = "_runs%"    // the runs of all locks are below it
	periodsNode = "_periods%" // and their periods below this one
	clockNode   = "_clock%"   // see serverClock
)

// base returns the node that contains the locks of the namespace.
func (b *Backend) base() string {
	if b.opts.Namespace == "" {
		return b.opts.Chroot
	}
	return b.opts.Chroot + "/" + nodeName(b.opts.Chroot, b.opts.Namespace)
}

// lockName returns the name of the lock that a node belongs to.
func (b *Backend) lockName(node string) (string, bool) {
	name, ok := backend.Unescape(node)
	return name, ok && backend.CheckName(name) == nil && nodeName(b.base(), name) == node
}

// nodeName returns the node below parent for the name of a lock or namespace. ZooKeeper must accept
// the node, and nobody may take it for ZooKeeper's own node or for an entry of a queue.
func nodeName(parent, name string) string {
	switch {
	case parent == "" && name == "zookeeper":
		return encode(name, 0)
	case isEntry(name):
		return encode(name, len(name)-1)
	}
	return encode(name, -1)
}

// encode escapes the byte at index also, and all that the name of a node cannot contain: "/", the names "."
// and "..", and the characters that ZooKeeper refuses. These are the private ones, the last ones of Unicode
// plane 0, and all of the other planes.
func encode(name string, also int) string {
	refused := make([]bool, len(name))
	for i := 0; i < len(name); {
		r, size := utf8.DecodeRuneInString(name[i:]) // a single byte if it is not UTF-8
		for range size {
			refused[i] = r == '/' || r > 0xFFFF || r >= 0xE000 && r <= 0xF8FF || r >= 0xFFF0
			i++
		}
	}
	if name == "." || name == ".." {
		refused[0] = true
	}
	return backend.Escape(name, func(i int, _ byte) bool { return !refused[i] && i != also })
}

// makeNode creates a node, and missing nodes above it. The server deletes an empty container after a
// while, so the node of a lock may be gone again when makeNode returns.
func (b *Backend) makeNode(ctx context.Context, s *session, path string) error {
	err := b.create(ctx, s, path)
	if !is(err, zk.ErrNoNode) {
		return err
	}
	if parent := path[:strings.LastIndexByte(path, '/')]; parent != "" {
		if err := b.makeNode(ctx, s, parent); err != nil {
			return err
		}
	}
	if err = b.create(ctx, s, path); is(err, zk.ErrNoNode) {
		return nil // the caller finds out
	}
	return err
}

// mostDrops is how often a server may close the connection at the request for a container, before dlock creates persistent
// nodes instead. Older versions of ClickHouse Keeper do that with every request that they do not know.
const mostDrops = 2

// create creates one node, unless it exists. The nodes of locks and namespaces are containers. Those of
// the URL, of runs and of periods must stay.
func (b *Backend) create(ctx context.Context, s *session, path string) error {
	within := func(node string) bool { return strings.HasPrefix(path+"/", b.base()+"/"+node+"/") }
	container := len(path) > len(b.opts.Chroot) && !within(runsNode) && !within(periodsNode) && b.droppedAtContainer.Load() < mostDrops
	err := b.createAs(ctx, s, path, container)
	if container && is(err, zk.ErrConnectionClosed) {
		b.droppedAtContainer.Add(1)
	}
	if container && unimplemented(err) { // servers before version 3.5 have no containers
		err = b.createAs(ctx, s, path, false)
	}
	if is(err, zk.ErrNodeExists) {
		return nil
	}
	return b.lacks(err, path[:max(1, strings.LastIndexByte(path, '/'))], "create nodes below it")
}

func (b *Backend) createAs(ctx context.Context, s *session, path string, container bool) error {
	return s.do(ctx, func(c *zk.Conn) (err error) {
		if container {
			_, err = c.CreateContainer(path, nil, zk.FlagContainer, b.opts.acl())
		} else {
			_, err = c.Create(path, nil, zk.FlagPersistent, b.opts.acl())
		}
		return err
	})
}
