package acquire

import (
	"context"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/schedule"
)

// A run waits for a paused lock with empty hands. For as long as the pause lasts, its other locks would block other jobs, and a
// pause of those locks too.

// GivesWayWithin is how long a run may go on holding those locks.
const GivesWayWithin = 5 * time.Second

// pausedError ends a wait, so that Collect frees the run's locks, and waits for this one alone.
type pausedError struct{ waiter *waiter }

func (*pausedError) Error() string { return "the lock is paused" }

// leaveAtPause keeps looking, since a pause may be ahead in the queue.
func (w *waiter) leaveAtPause(ctx context.Context, look looker, earlier []*waiter, leave func(error)) {
	givesWay := func(holder *waiter) bool { return holder.givesWay(ctx) }
	for v := range look.repeat(ctx, 250*time.Millisecond, GivesWayWithin) {
		if schedule.HasPause(v.holders) && slices.ContainsFunc(earlier, givesWay) {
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
	return slices.ContainsFunc(v.waiters, func(other backend.Waiter) bool { return schedule.IsPause(other.Owner) })
}
