package doctor

import (
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/renew"
)

const (
	// waiterTTL is so long that a waiter which nobody wakes asks later than wakeLimit.
	waiterTTL = 30 * time.Second

	// wakeLimit is the time for a hand-over, without that for the requests. It allows for services that waiters poll.
	wakeLimit = 4 * time.Second

	queueLimit  = 3 * time.Second        // for a waiter to appear in the queue, without the time for the requests
	queuePause  = 50 * time.Millisecond  // between two looks at the queue; it doubles
	settlePause = 300 * time.Millisecond // for a waiter to fall asleep on a service without a queue
)

// waiter is a second client of the test lock. hold and err are set when done is closed.
type waiter struct {
	waits chan struct{} // it has found the lock busy
	done  chan struct{}
	hold  backend.Hold
	err   error
}

func (d *doctor) startWaiter(ctx context.Context) *waiter {
	w := &waiter{waits: make(chan struct{}, 1), done: make(chan struct{})}
	req := d.request()
	req.TTL = max(req.TTL, waiterTTL)
	req.Waiting = func(backend.Wait) error {
		select {
		case w.waits <- struct{}{}:
		default:
		}
		return nil
	}
	go func() {
		defer close(w.done)
		w.hold, w.err = d.b.Acquire(ctx, req)
	}()
	return w
}

// handOver lets a second client wait for the test lock, and releases it when that client is in the queue. Waiting may need
// more rights and abilities than taking a free lock.
func (d *doctor) handOver(ctx context.Context, first backend.Hold, lease backend.Lease, roundTrip time.Duration) {
	const check, requests = "hand-over", 10
	slack := requests * roundTrip
	brief, cancel := context.WithTimeoutCause(ctx, acquireLimit+2*slack, errors.New("the waiter was not woken"))
	defer cancel()
	keeper := renew.Keep(first, lease, renew.Config{})
	w := d.startWaiter(brief)
	select {
	case <-w.waits:
		d.awaitQueue(brief, w, queueLimit+slack)
	case <-w.done:
	}
	early := w.hasLock()
	lease = keeper.Stop()
	hasExpired := lease.Ends() && boottime.Now() >= lease.Deadline() // the release reports that
	if early && !hasExpired {
		d.fail("exclusion", "use another lock service"+backend.MovesLocks, errors.New("a second client got the lock while the first one held it"))
	}
	begun := time.Now()
	released := d.release(first)
	if released {
		d.add(backend.Good("release", "released it"))
	} else {
		cancel()
	}
	<-w.done
	took := time.Since(begun)
	switch {
	case early || !released:
	case w.err != nil:
		d.fail(check, "dlock run cannot wait for a busy lock here", w.err)
	case took > wakeLimit+slack:
		d.add(backend.Problem(check, backend.Warn, "if you use a proxy, it must forward the service's notifications",
			"the release did not wake a waiter, which got the lock only after %s", roundTime(took)))
	default:
		d.add(backend.Good(check, "a waiter got the lock after %s", roundTime(took)))
	}
	if w.err == nil {
		d.release(w.hold)
	}
}

func (w *waiter) hasLock() bool {
	select {
	case <-w.done:
		return w.err == nil
	default:
		return false
	}
}

// awaitQueue returns when the service lists a waiter, when the waiter has ended, or after limit.
func (d *doctor) awaitQueue(ctx context.Context, w *waiter, limit time.Duration) {
	if d.b.Limits().Unordered {
		limit = settlePause
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for pause := queuePause; ; pause = min(2*pause, backend.Pace(d.TTL)/2) {
		select {
		case <-w.done:
			return
		case <-ctx.Done():
			return
		case <-time.After(pause):
			if list, err := d.b.Inspect(ctx, d.lock); err == nil && len(list) == 1 && len(list[0].Waiters) > 0 {
				return
			}
		}
	}
}
