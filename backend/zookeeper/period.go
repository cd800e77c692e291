package zookeeper

import (
	"context"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
)

// The period of a lock is the data of the persistent node /PATH/_periods%/NAME.

// LoadPeriod returns the period of a lock.
func (b *Backend) LoadPeriod(ctx context.Context, name string) (backend.PeriodRecord, error) {
	l, done, err := b.borrowLock(ctx, name)
	if err != nil {
		return backend.PeriodRecord{}, err
	}
	defer done()
	ahead, err := b.serverAhead(ctx, l.s) // after this write, a follower knows all earlier ones
	if err != nil {
		return backend.PeriodRecord{}, err
	}
	return l.readPeriod(ctx, ahead)
}

// readPeriod reads the period. The clock of the server is ahead by so many milliseconds.
func (l lock) readPeriod(ctx context.Context, ahead int64) (backend.PeriodRecord, error) {
	data, stat, err := l.s.get(ctx, l.period)
	p := backend.PeriodRecord{Version: periodVersion(stat), Now: time.Now().Round(0).Add(backend.Millis(ahead))}
	if len(data) > 0 {
		p.Text = data
	}
	return p, err
}

// periodVersion differs from the version of the node, which starts again after Forget. It is empty for a missing node.
func periodVersion(stat zk.Stat) string {
	if stat.Mzxid == 0 {
		return ""
	}
	return strconv.FormatInt(stat.Mzxid, 10)
}

// SwapPeriod stores the period of a lock, unless it has changed.
func (b *Backend) SwapPeriod(ctx context.Context, name string, old backend.PeriodRecord, text []byte, _ time.Duration) (bool, error) {
	l, done, err := b.borrowLock(ctx, name)
	if err != nil {
		return false, err
	}
	defer done()
	_, stat, err := l.s.get(ctx, l.period)
	if err != nil || periodVersion(stat) != old.Version {
		return false, err
	}
	var change any = &zk.SetDataRequest{Path: l.period, Data: text, Version: stat.Version}
	if old.Version == "" {
		if err := l.makePeriods(ctx); err != nil {
			return false, err
		}
		change = &zk.CreateRequest{Path: l.period, Data: text, Acl: b.opts.acl()}
	}
	if _, err = l.multi(ctx, change); is(err, zk.ErrNodeExists, zk.ErrBadVersion, zk.ErrNoNode) {
		return false, nil
	}
	return err == nil, err
}

// makePeriods creates the node above all periods. It gets the ACL of the node above all runs, which an administrator may have
// opened for several users. Otherwise it would belong to the first of them.
func (l lock) makePeriods(ctx context.Context) error {
	acl, err := call(ctx, l.s, func(c *zk.Conn) ([]zk.ACL, error) {
		acl, _, err := c.GetACL(path.Dir(l.runs))
		return acl, err
	})
	if err != nil && !backend.Unchanged(err) {
		return err
	}
	hidden := func(a zk.ACL) bool { return a.Scheme == "digest" && strings.HasSuffix(a.ID, ":x") } // without the right admin
	if err != nil || slices.ContainsFunc(acl, hidden) {
		acl = l.b.opts.acl()
	}
	err = do(ctx, l.s, func(c *zk.Conn) error {
		_, err := c.Create(path.Dir(l.period), nil, zk.FlagPersistent, acl)
		return err
	})
	if err == nil || is(err, zk.ErrNodeExists) {
		return nil
	}
	return l.b.makeNode(ctx, l.s, path.Dir(l.period))
}

// borrowLock returns a lock through a session that holds one, or through another one, until done is called. The common session
// would stay open during the run, and a server limits the connections from one host.
func (b *Backend) borrowLock(ctx context.Context, name string) (l lock, done func(), err error) {
	if err := backend.CheckName(name); err != nil {
		return lock{}, nil, err
	}
	u := &use{}
	s := b.join(u, 1, func(s *session) bool { return s.holds.Load() })
	if s == nil {
		if s, u, err = b.share(commonTimeout); err != nil {
			return lock{}, nil, err
		}
	}
	if _, err := s.granted(ctx); err != nil {
		b.leave(s, u)
		return lock{}, nil, err
	}
	return b.lock(s, name), func() { b.leave(s, u) }, nil
}
