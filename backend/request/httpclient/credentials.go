package httpclient

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

const (
	refreshBefore = 5 * time.Minute  // the end of credentials
	refreshPause  = 30 * time.Second // between two tries, while the old ones are valid
	expiredPause  = time.Second      // the same afterwards
)

// Credentials caches credentials that are slow to get. Fetch runs in the background, once at a time. So it may take
// longer than the request that needs it, and a later request uses its result.
type Credentials[T any] struct {
	// Fetch gets new credentials within backend.LoginLimit. The time is their end, or zero.
	Fetch func(context.Context) (T, time.Time, error)

	// Pending is the message while Fetch runs.
	Pending string

	mu      sync.Mutex
	value   *T // nil until Fetch has succeeded
	err     error
	expires time.Time
	fetched time.Time
	refused bool
	running chan struct{} // closed when Fetch has returned, or nil
}

// Get returns the credentials. It waits for Fetch only without valid ones. If Fetch fails, the old ones stay,
// and the service decides whether they still count.
func (c *Credentials[T]) Get(ctx context.Context) (value T, err error) {
	if done := c.refresh(); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			return value, &backend.ServiceError{Msg: c.Pending, Kind: backend.ErrUnavailable, Err: context.Cause(ctx), Unchanged: true}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.value == nil {
		return value, c.err
	}
	return *c.value, nil
}

// refresh starts Fetch if that is due. It returns a channel if the caller must wait.
func (c *Credentials[T]) refresh() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	due := func(before, pause time.Duration) bool {
		return !c.expires.IsZero() && time.Until(c.expires) <= before && time.Since(c.fetched) >= pause
	}
	needed := c.value == nil || c.refused || due(0, expiredPause)
	if c.running == nil && (needed || due(refreshBefore, refreshPause)) {
		c.running = make(chan struct{})
		go c.fetch()
	}
	if !needed {
		return nil
	}
	return c.running
}

func (c *Credentials[T]) fetch() {
	ctx, cancel := context.WithTimeoutCause(context.Background(), backend.LoginLimit, errors.New("stopped after "+backend.LoginLimit.String()))
	defer cancel()
	value, expires, err := c.Fetch(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.value, c.expires = &value, expires
	}
	close(c.running)
	c.err, c.fetched, c.refused, c.running = err, time.Now(), false, nil
}

// Refused makes the next Get fetch new credentials.
func (c *Credentials[T]) Refused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refused = true
}

// Prepare gets the credentials before the first try to take a lock, whose time limit is shorter. Meanwhile, it tells
// backend.Request.Failed what it waits for. It leaves errors that may pass to the tries.
func (c *Credentials[T]) Prepare(ctx context.Context, tell func(error)) error {
	longer, stop := backend.AtLeast(ctx, backend.LoginLimit)
	defer stop()
	soon, cancel := context.WithTimeout(longer, quickFetch)
	defer cancel()
	_, err := c.Get(soon)
	if backend.Retryable(err) && soon.Err() != nil {
		retry.Allow(ctx, backend.LoginLimit)
		waiting := backend.Failures{Tell: tell}
		_ = waiting.Add(err)
		defer waiting.End()
		_, err = c.Get(longer)
	}
	if backend.Retryable(err) {
		return nil
	}
	return err
}

// quickFetch is a delay that is not worth a message.
const quickFetch = 500 * time.Millisecond
