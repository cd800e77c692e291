// Package watches limits the watches of one Backend, for services where each watch needs a connection.
package watches

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
)

const (
	// mostHolders is how many holders may have a watch at once. The others notice a loss at their next renewal.
	mostHolders = 32
	// mostWaiters is how many waiters may have a watch at once. The others ask the service again after poll.
	mostWaiters = 48
	// front is how many waiters of one lock get a watch. Those behind them need none, since they cannot be next.
	front = 4

	poll        = time.Second
	holderPause = 5 * time.Second // until a holder without a watch asks for one again
)

// Limit has the watches of one Backend. The zero value has none.
type Limit struct {
	holders, waiters atomic.Int32

	mu     sync.Mutex
	queues map[string][]*Waiter // by lock, in the order of their ranks
}

// Waiter is one request for a lock. The zero value has not waited yet.
type Waiter struct {
	lock  string
	rank  uint64
	moved chan struct{} // receives when it may have reached the front
}

// Holder returns a function for contend.ReportLoss that calls watch, unless too many holders do.
func (l *Limit) Holder(watch func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if l.holders.Add(1) > mostHolders {
			l.holders.Add(-1)
			return retry.Sleep(ctx, holderPause)
		}
		defer l.holders.Add(-1)
		return watch(ctx)
	}
}

// Await waits for at most d, and reports whether the waiter must look at its lock. It calls watch with the rest of d if
// the waiter may have a watch. Waiters with a lower rank get the lock first. Call Leave when the request has ended.
func (l *Limit) Await(ctx context.Context, w *Waiter, lock string, rank uint64, d time.Duration, watch func(time.Duration) (bool, error)) (bool, error) {
	end := time.Now().Add(d)
	for timeout := time.After(d); l.place(w, lock, rank) >= front; {
		select {
		case <-w.moved:
		case <-timeout:
			return false, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
	if l.waiters.Add(1) > mostWaiters {
		l.waiters.Add(-1)
		return true, retry.Sleep(ctx, min(poll, time.Until(end)))
	}
	defer l.waiters.Add(-1)
	return watch(max(time.Millisecond, time.Until(end)))
}

// place returns how many waiters of this Backend are before w. It adds w to them if it is new, or has a new rank.
func (l *Limit) place(w *Waiter, lock string, rank uint64) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if w.moved == nil || w.rank != rank {
		l.remove(w)
		*w = Waiter{lock, rank, make(chan struct{}, 1)}
		if l.queues == nil {
			l.queues = map[string][]*Waiter{}
		}
		l.queues[lock] = append(l.queues[lock], w)
		slices.SortStableFunc(l.queues[lock], func(a, b *Waiter) int { return cmp.Compare(a.rank, b.rank) })
	}
	return slices.Index(l.queues[lock], w)
}

// Leave lets the waiters behind w move up.
func (l *Limit) Leave(w *Waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(w)
}

func (l *Limit) remove(w *Waiter) {
	rest := slices.DeleteFunc(l.queues[w.lock], func(other *Waiter) bool { return other == w })
	if len(rest) == 0 {
		delete(l.queues, w.lock)
		return
	}
	l.queues[w.lock] = rest
	for _, next := range rest[:min(len(rest), front)] {
		select {
		case next.moved <- struct{}{}:
		default:
		}
	}
}
