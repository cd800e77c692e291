package zookeeper

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
)

// Forget deletes the nodes of a lock without holders and waiters, in one step.
func (b *Backend) Forget(ctx context.Context, name string) error {
	l, err := b.openLock(name)
	if err != nil {
		return err
	}
	for {
		if err := l.forget(ctx, name); !is(err, errChanged, zk.ErrNoNode, zk.ErrNotEmpty, zk.ErrNodeExists, zk.ErrBadVersion) {
			return err
		}
	}
}

func (l lock) forget(ctx context.Context, name string) error {
	changes, err := l.forgetRuns(ctx)
	if err != nil {
		return err
	}
	now, err := l.list(ctx) // after the runs, which never come before their entries
	switch {
	case err != nil:
		return err
	case len(now.entries) > 0:
		_, err := l.evict(ctx, slices.DeleteFunc(now.entries, func(e entry) bool { return !e.detached }))
		return cmp.Or(err, fmt.Errorf("%w: the lock %q is held or waited for", backend.ErrInvalid, name))
	case now.missing && len(changes) > 0: // this fails if somebody has come since
		changes = append(changes, &zk.CreateRequest{Path: l.dir, Acl: l.b.opts.acl()}, &zk.DeleteRequest{Path: l.dir})
	case !now.missing && !now.foreign && now.stat.DataLength == 0 && now.stat.NumChildren == 0: // no other program needs it
		changes = append(changes, &zk.DeleteRequest{Path: l.dir, Version: now.stat.Version})
	}
	if len(changes) > 0 {
		_, err = l.multi(ctx, changes...)
	}
	return err
}

// forgetRuns returns the requests that delete the runs and the period, unless these change.
func (l lock) forgetRuns(ctx context.Context) (changes []any, err error) {
	var tokens []string
	var last lastRun
	var period zk.Stat
	err = together(
		func() (err error) { tokens, err = l.s.children(ctx, l.runs); return err },
		func() (err error) { last, err = l.readLast(ctx); return err },
		func() (err error) { _, period, err = l.s.get(ctx, l.period); return err })
	for _, token := range tokens {
		changes = append(changes, &zk.DeleteRequest{Path: l.runNode(token), Version: anyVersion})
	}
	for path, stat := range map[string]zk.Stat{l.runs: last.stat, l.period: period} {
		if stat.Czxid != 0 {
			changes = append(changes, &zk.DeleteRequest{Path: path, Version: stat.Version})
		}
	}
	return changes, err
}
