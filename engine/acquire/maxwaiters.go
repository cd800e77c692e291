package acquire

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/owner"
	"github.com/dlock/dlock/engine/schedule"
)

const (
	// burst is the age up to which a waiter counts as having come together with this one. It was alive then.
	burst = time.Second
	// listedWithin is the time after which all services list the waiters that came together.
	listedWithin = 3 * time.Second
	// deadWaiterStays is more than any service keeps a crashed waiter with the default TTL.
	deadWaiterStays = 65 * time.Second
)

// queueLimit enforces Options.MaxWaiters. A crashed waiter stays in the queue until its lease ends, and must not make
// the newest run give up. So a waiter counts only with evidence that it was alive when this run came.
type queueLimit struct {
	most   int // 0: no limit
	joined time.Time
	expiry time.Duration   // a waiter that is still listed so long after joined has renewed its lease
	number schedule.Number // with --supersede or --replace: waiters with lower numbers do not count
}

// newQueueLimit assumes that the others have the default TTL or that of req. Consul keeps a session for twice its TTL.
func newQueueLimit(most int, req backend.Request) queueLimit {
	q := queueLimit{most: most, joined: time.Now(), expiry: max(deadWaiterStays, 2*req.WaitingTTL()+listedWithin)}
	if req.Owner.Ordered {
		q.number = schedule.Number(req.Owner.Sequence)
	}
	return q
}

// LimitQueue enforces Options.MaxWaiters for a queue that spans several locks. It calls leave with a *QueueFullError.
func LimitQueue(ctx context.Context, req backend.Request, most int, queue func(context.Context) backend.Status, leave func(error)) {
	look := func(ctx context.Context) (view, error) { return viewOf(queue(ctx), req), nil }
	newQueueLimit(most, req).watch(ctx, look, leave)
}

// admit returns a *QueueFullError if this run need not begin to wait.
func (q queueLimit) admit(ctx context.Context, look looker, wait backend.Wait) error {
	if q.most == 0 || wait.Ahead < q.most {
		return nil
	}
	v, err := look(ctx)
	if err != nil {
		return nil // watch decides
	}
	if v.self < 0 {
		v.self = min(wait.Ahead, len(v.waiters))
	}
	return q.check(v)
}

// watch calls leave if enough others turn out to be ahead. Runs that join at the same moment may not have seen each
// other. The last ones then leave.
func (q queueLimit) watch(ctx context.Context, look looker, leave func(error)) {
	for v := range look.repeat(ctx, 50*time.Millisecond, listedWithin) {
		if err := q.check(v); err != nil {
			leave(err)
			return
		}
		if 0 <= v.self && v.self < q.most && time.Since(q.joined) >= listedWithin {
			return
		}
	}
}

func (q queueLimit) check(v view) error {
	alive := 0
	for _, w := range v.ahead() {
		if q.counts(w) {
			alive++
		}
	}
	if alive < q.most {
		return nil
	}
	return &QueueFullError{&backend.BusyError{Holders: v.holders, Ahead: alive}}
}

func (q queueLimit) counts(w backend.Waiter) bool {
	if q.number.Compare(schedule.Number(w.Owner.Sequence)) > 0 {
		return false
	}
	if state := stateOf(w); state != owner.Unknown {
		return state == owner.Running
	}
	waited := time.Since(q.joined)
	return waited >= q.expiry || waited < listedWithin && 0 <= w.Waiting && w.Waiting < waited+burst
}
