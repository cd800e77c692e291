package inflight

import (
	"context"
	"sync"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
)

// movePause is the least time between two reports that a queue has moved, since thousands of requests may be in it.
const movePause = 100 * time.Millisecond

// queue has the requests that wait for a Limiter. As long as it moves, their wait doesn't count as silence. Otherwise those at
// the back would time out, join it again, and never reach the front.
type queue struct {
	mu      sync.Mutex
	waiting map[*queued]struct{}
	moved   time.Time // when that was last reported
}

type queued struct {
	ctx    context.Context
	server string
	wait   retry.Request // since the last report
}

// join adds the request of ctx.
func (q *queue) join(ctx context.Context, server string) (leave func()) {
	r := &queued{ctx, server, retry.Sent(ctx, server)}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting == nil {
		q.waiting = map[*queued]struct{}{}
	}
	q.waiting[r] = struct{}{}
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.waiting, r)
	}
}

// reportMove tells the waiting requests that the server has completed another one.
func (q *queue) reportMove() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.moved) < movePause {
		return
	}
	q.moved = time.Now()
	for r := range q.waiting {
		r.wait.Progressed()
		r.wait = retry.Sent(r.ctx, r.server)
	}
}
