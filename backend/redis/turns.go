package redis

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/request/retry"
)

const (
	// How many requests one client sends at once, each over its own connection.
	holderTurns = 16
	otherTurns  = 8

	// hangLimit is the silence after which a request is overdue, unless the server is known to be slow. It then gives up its
	// turn, but may still get its answer.
	hangLimit = time.Second
)

// turns limits the connections of a client. Holders have their own turns, so waiters never delay a renewal.
type turns struct {
	holders, others chan struct{}

	mu      sync.Mutex
	pending map[string]int // requests of each holder
}

func newTurns() *turns {
	return &turns{holders: make(chan struct{}, holderTurns), others: make(chan struct{}, otherTurns), pending: map[string]int{}}
}

// takeTurn waits for a turn. It returns the context for the request, and the function to call when that has ended, which reports
// whether it was overdue. It doubts the idle connections once the request is overdue, and at once if a quick server hasn't
// answered an earlier request of the same holder.
func (c *connection) takeTurn(ctx context.Context) (_ context.Context, end func() (overdue bool), err error) {
	t := c.turns
	token, lane := rediscommon.Holder(ctx), t.others
	if token != "" {
		lane = t.holders
	}
	select {
	case lane <- struct{}{}:
	default:
		if err := c.queue(ctx, lane); err != nil {
			return nil, nil, err
		}
	}
	if t.count(token, 1) > 1 && retry.Timeout(c.dialer.lastAddr(), 0) <= hangLimit {
		c.doubt()
	}
	var left atomic.Bool
	leave := func() (first bool) {
		first = !left.Swap(true)
		if first {
			<-lane
		}
		return first
	}
	ctx, stop := retry.AfterSilence(ctx, hangLimit, func() {
		c.doubt()
		leave()
	})
	return ctx, func() bool {
		stop()
		t.count(token, -1)
		return !leave()
	}, nil
}

// queue waits for room in a full lane.
func (c *connection) queue(ctx context.Context, lane chan<- struct{}) error {
	_, end := c.dialer.exchanges.begin(ctx, c.dialer.lastAddr())
	defer end()
	select {
	case lane <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// count changes the number of a holder's pending requests, and returns it.
func (t *turns) count(token string, change int) int {
	if token == "" {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending[token] += change
	if t.pending[token] == 0 {
		delete(t.pending, token)
	}
	return t.pending[token]
}
