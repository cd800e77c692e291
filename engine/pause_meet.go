package engine

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/schedule"
)

// This file has what the start of a periodic job does when it meets a pause.

// meetPause returns the acquire.Options.OnWait of a periodic start, which excuses it if it waits for a pause. Unless its flags say
// who waits, a spare start gives up, so that the starts don't pile up.
func (a *Acquisition) meetPause() func(context.Context, backend.Request, backend.Wait) error {
	var hasStayed atomic.Bool // then later starts may have left the work to this one
	self := a.plan.Requests[0].Owner
	hasLimit := a.plan.Waiting.Wait > 0 || a.plan.Waiting.MaxWaiters > 0 || self.Ordered
	return func(ctx context.Context, req backend.Request, wait backend.Wait) error {
		obstacle, holders := a.obstacle(ctx, req, wait.Holders)
		isFirst := wait.Ahead == 0 && obstacle.Name == req.Name
		mayLeave := !hasLimit && !isFirst && !hasStayed.Load()
		if mayLeave && schedule.HasPause(holders) && a.jobs[0].IsSpare(ctx, acquire.Others(ctx, a.service.b, req)) {
			return &backend.BusyError{Holders: wait.Holders, Ahead: wait.Ahead}
		}
		if schedule.MayBePaused(holders) {
			hasStayed.Store(true)
			a.jobs[0].WaitsFor(context.Background(), self, obstacle.Name, holders)
		}
		return nil
	}
}

// obstacle returns the request for the lock that keeps a waiting start out, and its holders. An earlier start may hold the job's
// own lock while it waits for a paused one.
func (a *Acquisition) obstacle(ctx context.Context, busy backend.Request, holders []backend.Holder) (backend.Request, []backend.Holder) {
	if busy.Name != a.name() || busy.NoWait || schedule.HasPause(holders) {
		return busy, holders
	}
	for _, other := range a.plan.Requests[1:] {
		if theirs, _ := a.service.Holders(ctx, other.Name); schedule.HasPause(theirs) { // after an error, the start waits as usual
			return other, theirs
		}
	}
	return busy, holders
}

// blamePause replaces the error of a periodic start that has given up, if its obstacle is another lock.
func (a *Acquisition) blamePause(ctx context.Context, err error) error {
	failed, ok := errors.AsType[*acquire.LockError](err)
	busy := busyOf(err)
	if !ok || busy == nil || !a.plan.Periodic() {
		return err
	}
	if obstacle, holders := a.obstacle(ctx, failed.Request, busy.Holders); obstacle.Name != failed.Request.Name {
		return &acquire.LockError{Request: obstacle, Err: &backend.BusyError{Holders: holders}}
	}
	return err
}
