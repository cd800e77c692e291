package acquire

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/owner"
)

// Inspect returns the state of one lock. It ends with ctx, even if the service does not.
func Inspect(ctx context.Context, b backend.Backend, name string) (backend.Status, error) {
	list, err := retry.Await(ctx, retry.AbandonAfter, func() ([]backend.Status, error) { return b.Inspect(ctx, name) })
	if err != nil || len(list) != 1 {
		return backend.Status{}, err
	}
	return list[0], list[0].Err
}

// view is the state of a lock as one of its waiters sees it.
type view struct {
	holders []backend.Holder
	waiters []backend.Waiter
	period  *backend.PeriodRecord
	self    int // index in waiters, or -1. Some services list a new waiter a little late
}

func (v view) ahead() []backend.Waiter { return v.waiters[:max(0, v.self)] }

// hasOrdered reports whether a run with --replace or --supersede holds the lock or waits for it.
func (v view) hasOrdered() bool {
	return slices.ContainsFunc(v.holders, func(h backend.Holder) bool { return h.Owner.Ordered }) ||
		slices.ContainsFunc(v.waiters, func(w backend.Waiter) bool { return w.Owner.Ordered })
}

// looker asks the service for a view.
type looker func(context.Context) (view, error)

func newLooker(b backend.Backend, req backend.Request) looker {
	return func(ctx context.Context) (view, error) {
		ctx, cancel := retry.WithTimeout(ctx, retry.LongTimeout)
		defer cancel()
		s, err := Inspect(backend.WithPrecheck(ctx), b, req.Name)
		return viewOf(s, req), err
	}
}

func viewOf(s backend.Status, req backend.Request) view {
	self := slices.IndexFunc(s.Waiters, func(w backend.Waiter) bool { return owner.SameRun(w.Owner, req.Owner) })
	return view{s.Holders, s.Waiters, s.Period, self}
}

// briefly returns a view for a message, also after the end of a wait.
func (look looker) briefly() (view, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return look(ctx)
}

// wait returns what the waiter waits for now.
func (look looker) wait(ctx context.Context) (backend.Wait, error) {
	v, err := look(ctx)
	return backend.Wait{Holders: v.holders, Ahead: len(v.ahead())}, err
}

// repeat yields views until ctx ends. The pause before each doubles from first up to last. It skips errors, since the
// request for the lock reports them.
func (look looker) repeat(ctx context.Context, first, last time.Duration) iter.Seq[view] {
	return func(yield func(view) bool) {
		for pause := first; retry.Sleep(ctx, pause) == nil; pause = min(2*pause, last) {
			if v, err := look(ctx); err == nil && ctx.Err() == nil && !yield(v) {
				return
			}
		}
	}
}

// stateOf returns what this host and the service know about the process of a waiter.
func stateOf(w backend.Waiter) owner.State {
	if w.Owner.Kind == backend.Detached { // it has a process as long as it waits
		w.Owner.Kind = backend.Run
	}
	state := owner.StateOf(w.Owner)
	if state == owner.Unknown && w.Alive {
		return owner.Running
	}
	return state
}
