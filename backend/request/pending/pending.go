// Package pending lets the Close of a lock service end the calls of Acquire that still wait.
package pending

import (
	"context"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
)

// closeLimit is how long Close waits for the calls to leave their queues. A call may be stuck in a system call, or may
// itself have called Close from Request.Waiting.
const closeLimit = 1500 * time.Millisecond

// Calls has the running calls of Acquire of one Backend. The zero value has none.
type Calls struct {
	mu      sync.Mutex
	running map[*call]bool
	closed  bool
}

type call struct {
	cancel   context.CancelCauseFunc
	returned chan struct{}
}

// Acquire calls acquire with a context that Close ends. The error is backend.ErrClosed after Close.
func (c *Calls) Acquire(ctx context.Context, req backend.Request, acquire func(context.Context, backend.Request) (backend.Hold, error)) (backend.Hold, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	this := &call{cancel, make(chan struct{})}
	if !c.add(this) {
		return nil, backend.ErrClosed
	}
	defer c.remove(this)
	hold, err := acquire(ctx, req)
	if err != nil && context.Cause(ctx) == backend.ErrClosed {
		return nil, backend.ErrClosed
	}
	return hold, err
}

// Contend is Acquire for a service with a driver. It refuses a request that is invalid or beyond the limits.
func (c *Calls) Contend(ctx context.Context, req backend.Request, limits backend.Limits, d contend.Driver) (backend.Hold, error) {
	return c.Acquire(ctx, req, func(ctx context.Context, req backend.Request) (backend.Hold, error) {
		if err := limits.Check(req); err != nil {
			return nil, err
		}
		return contend.Acquire(ctx, req, d)
	})
}

func (c *Calls) add(this *call) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	if c.running == nil {
		c.running = map[*call]bool{}
	}
	c.running[this] = true
	return true
}

func (c *Calls) remove(this *call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.running, this)
	close(this.returned)
}

// Close ends the running calls and refuses later ones. It waits until they have left their queues, so call it before
// the connections are closed.
func (c *Calls) Close() {
	c.mu.Lock()
	running := c.running
	c.running = nil
	c.closed = true
	c.mu.Unlock()

	for this := range running {
		this.cancel(backend.ErrClosed)
	}
	limit := time.After(closeLimit)
	for this := range running {
		select {
		case <-this.returned:
		case <-limit:
			return
		}
	}
}

// Closed reports whether Close was called.
func (c *Calls) Closed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}
