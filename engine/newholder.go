package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/acquire"
)

const (
	// newHolder is the age up to which a holder may be the same periodic job on another host, before it has recorded its start.
	newHolder = 15 * time.Second
	// newHolderWait is how long a start gives such a holder.
	newHolderWait = 4 * time.Second
	// shortestQueueWait lets a holder that gives up at the very end of that time release its lock.
	shortestQueueWait = time.Second
)

// errHasRun cancels that wait. It must not wrap a *backend.BusyError, which a service would take for its own answer.
var errHasRun = errors.New("another start runs the job")

// isNew reports whether a process has just taken the lock. On some services, it looks foreign until it has described itself.
func isNew(h backend.Holder) bool { return h.Owner.Kind != backend.Detached && h.Held < newHolder }

func mayBeSameJob(h backend.Holder) bool {
	isJob := !h.Owner.Watched && h.Mode.Kind == backend.Exclusive
	return isNew(h) && (isJob || h.Owner.Kind == backend.Foreign)
}

// awaitNewHolder delays the refusal of a periodic job until a new holder has recorded its start. A job with --cron joins
// the queue unless the record shows that start, and so runs if its locks become free. Any other error is returned at once.
func (a *Acquisition) awaitNewHolder(ctx context.Context, refusal error) ([]Lock, error) {
	busy, queues := busyOf(refusal), a.plan.Schedule.Period.IsCron()
	worthWaiting := mayBeSameJob
	if queues {
		worthWaiting = isNew
	}
	if busy == nil || (len(busy.Holders) > 0 && !slices.ContainsFunc(busy.Holders, worthWaiting)) {
		return nil, refusal
	}
	if queues && a.jobs[0].HasRun(ctx) {
		return nil, refusal
	}
	wait := newHolderWait
	if a.plan.avoidsQueue() && a.mayHaveLostToRival(refusal) {
		began := time.Now()
		if a.jobs[0].WatchWinner(ctx, wait) {
			a.watched = true
			return nil, refusal
		}
		wait = max(wait-time.Since(began), shortestQueueWait)
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	job := *a.jobs[0] // a grant changes the original
	watcher.Go(func() {
		if job.AwaitRun(ctx, wait) {
			stop(errHasRun)
		}
	})
	if queues {
		locks, err := a.waitingBriefly(wait).request(ctx)
		if errors.Is(err, errHasRun) {
			return nil, refusal
		}
		if busyOf(err) == nil {
			return locks, err
		}
		if failed, ok := errors.AsType[*acquire.LockError](err); ok && a.plan.Requests[0].NoWait {
			refusal = &acquire.LockError{Request: failed.Request, Err: busyOf(err)} // another lock may be busy by now
		}
	}
	watcher.Wait()
	return nil, refusal
}

// mayHaveLostToRival reports whether another start of the same job may have caused the refusal. Any other holder will
// record no start, so watching for one would only let later runs get ahead in the queue.
func (a *Acquisition) mayHaveLostToRival(refusal error) bool {
	failed, ok := errors.AsType[*acquire.LockError](refusal)
	if !ok || failed.Request.Name != a.name() {
		return false
	}
	holders := busyOf(refusal).Holders
	return len(holders) == 0 || slices.ContainsFunc(holders, func(h backend.Holder) bool {
		sameProgram := h.Owner.Command == "" || h.Owner.Command == failed.Request.Owner.Command
		return mayBeSameJob(h) && sameProgram
	})
}

// waitingBriefly returns the acquisition with a plain wait.
func (a Acquisition) waitingBriefly(wait time.Duration) *Acquisition {
	requests, options := slices.Clone(a.plan.Requests), a.plan.Waiting
	for i := range requests {
		requests[i].NoWait = false
		requests[i].Owner.Ordered = false // a second turn would supersede newer runs
	}
	options.Wait = wait
	a.waiting = acquire.Ask(a.service.b, requests, options)
	return &a
}
