package acquire

import (
	"context"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/owner"
	"github.com/dlock/dlock/engine/schedule"
)

// A run waits for a paused lock with empty hands. For as long as the pause lasts, its other locks would block other jobs, and a
// pause of those locks too.

// GivesWayWithin is how long a run may go on holding those locks.
const GivesWayWithin = 5 * time.Second

// pausedError ends a wait, so that Collect frees the run's locks, and waits for this one alone.
type pausedError struct{ waiter *waiter }

func (*pausedError) Error() string { return "the lock is paused" }

// leaveAtPause also leaves behind a pause that is still in the queue, since the job that it waits for may need one of the locks.
func (w *waiter) leaveAtPause(ctx context.Context, look looker, earlier []*waiter, leave func(error)) {
	givesWay := func(holder *waiter) bool { return holder.givesWay(ctx) }
	for v := range look.repeat(ctx, 250*time.Millisecond, GivesWayWithin) {
		isPaused := schedule.HasPause(v.holders) || HasQueuedPause(v.ahead())
		if isPaused && slices.ContainsFunc(earlier, givesWay) {
			leave(&pausedError{w})
		}
	}
}

// givesWay reports whether a run frees this lock while another one is paused. Its own lock keeps the job's starts in their order,
// so it only frees that for a second pause, or if the service has neither an order nor a list of waiters.
func (w *waiter) givesWay(ctx context.Context) bool {
	if isOwn := w.index == 0; !isOwn || w.b.Limits().Unordered {
		return true
	}
	v, _ := newLooker(w.b, w.req)(ctx) // after an error, the next look decides
	return HasQueuedPause(v.waiters)
}

// HasQueuedPause reports whether one of the waiters is a pause.
func HasQueuedPause(waiters []backend.Waiter) bool {
	return slices.ContainsFunc(waiters, func(w backend.Waiter) bool { return schedule.IsPause(w.Owner) })
}

// Others returns who else holds the lock of req or waits for it, unless they're known to be dead. After an error, there's nobody.
func Others(ctx context.Context, b backend.Backend, req backend.Request) (others []backend.Owner) {
	v, _ := newLooker(b, req)(ctx)
	for _, h := range v.holders {
		others = append(others, h.Owner)
	}
	for _, w := range v.waiters {
		others = append(others, w.Owner)
	}
	return slices.DeleteFunc(others, func(o backend.Owner) bool { return owner.SameRun(o, req.Owner) || owner.StateOf(o) == owner.Ended })
}
