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
	changes, complete, err := l.forgetRuns(ctx)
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
	case !complete:
		return cmp.Or(l.foldCrashed(ctx), errChanged)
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

// forgetRuns returns the requests that delete the runs and the period, unless these change. They are incomplete if
// there are too many runs for one step.
func (l lock) forgetRuns(ctx context.Context) (changes []any, complete bool, err error) {
	var tokens []string
	var last lastRun
	var period zk.Stat
	err = together(
		func() (err error) { tokens, err = l.s.children(ctx, l.runs); return err },
		func() (err error) { last, err = l.readLast(ctx); return err },
		func() (err error) { _, period, err = l.s.get(ctx, l.period); return err })
	changes, rest := l.runDeletions(tokens)
	for path, stat := range map[string]zk.Stat{l.runs: last.stat, l.period: period} {
		if stat.Czxid != 0 {
			changes = append(changes, &zk.DeleteRequest{Path: path, Version: stat.Version})
		}
	}
	return changes, len(rest) == 0, err
}

// foldCrashed merges the crashed runs into the last run, which still shows the crash if the lock isn't forgotten after all.
func (l lock) foldCrashed(ctx context.Context) error {
	last, err := l.readLast(ctx)
	if err != nil {
		return err
	}
	crashed, err := l.crashedRuns(ctx)
	if err != nil || len(crashed) == 0 {
		return err
	}
	return l.replaceCrashed(ctx, last, crashed, lastOf(last, crashed))
}
