package zookeeper

import (
	"cmp"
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
	if old.Version == "" {
		err = l.createPeriod(ctx, text)
	} else {
		err = l.replacePeriod(ctx, old.Version, text)
	}
	if is(err, errChanged, zk.ErrNodeExists, zk.ErrBadVersion, zk.ErrNoNode) {
		return false, nil
	}
	return err == nil, err
}

// createPeriod stores the first period of a lock.
func (l lock) createPeriod(ctx context.Context, text []byte) error {
	create := &zk.CreateRequest{Path: l.period, Data: text, Acl: l.b.opts.acl()}
	if _, err := l.multi(ctx, create); !is(err, zk.ErrNoNode) {
		return err
	}
	if err := l.makePeriods(ctx); err != nil {
		return err
	}
	_, err := l.multi(ctx, create)
	return err
}

// replacePeriod replaces the period that has this periodVersion.
func (l lock) replacePeriod(ctx context.Context, version string, text []byte) error {
	_, stat, err := l.s.get(ctx, l.period)
	if err != nil || periodVersion(stat) != version {
		return cmp.Or(err, errChanged)
	}
	_, err = l.multi(ctx, &zk.SetDataRequest{Path: l.period, Data: text, Version: stat.Version})
	return err
}

// makePeriods creates the node above all periods. It gets the ACL of the node above all runs, which an administrator may have
// opened for several users. Otherwise it would belong to the first of them.
func (l lock) makePeriods(ctx context.Context) error {
	acl, _, err := fetch(ctx, l.s, (*zk.Conn).GetACL, path.Dir(l.runs))
	if err != nil && !backend.Unchanged(err) {
		return err
	}
	hidden := func(a zk.ACL) bool { return a.Scheme == "digest" && strings.HasSuffix(a.ID, ":x") } // without the right admin
	if err != nil || slices.ContainsFunc(acl, hidden) {
		acl = l.b.opts.acl()
	}
	err = l.s.do(ctx, func(c *zk.Conn) error {
		_, err := c.Create(path.Dir(l.period), nil, zk.FlagPersistent, acl)
		return err
	})
	if err == nil || is(err, zk.ErrNodeExists) {
		return nil
	}
	return l.b.makeNode(ctx, l.s, path.Dir(l.period))
}
