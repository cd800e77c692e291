package redis

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
)

// call sends a request to the server, and translates its error. It returns soon after ctx has ended.
func call[T any](ctx context.Context, b *Backend, request func(context.Context, redis.UniversalClient) (T, error)) (T, error) {
	conn := b.conn.Load()
	watched, end, err := conn.takeTurn(ctx)
	if err != nil {
		return *new(T), b.noAnswer(context.Cause(ctx))
	}
	v, err := await(ctx, b.workers, func() (T, error) { return request(watched, conn.client) })
	overdue := end()
	if err == nil {
		b.served.Store(true)
		return v, nil
	}
	conn.reloadSlots()
	demoted := isNoMaster(err)
	if ctx.Err() != nil && !errors.As(err, new(redis.Error)) {
		err = b.noAnswer(context.Cause(ctx))
	} else {
		err = b.retryDenied(b.translate(err))
	}
	if demoted || (errors.Is(err, backend.ErrNoAnswer) && overdue) {
		conn.leave()
	}
	return v, err
}

// lastChance is the time that the server has for its answer after the end of a request's context. An answer saves
// undoing a request with an unknown outcome.
const lastChance = 200 * time.Millisecond

// await runs a request in a goroutine, since the client library watches for deadlines, but not for cancellation.
func await[T any](ctx context.Context, w workers, request func() (T, error)) (T, error) {
	var value T
	done := make(chan error, 1)
	w.start(func() {
		var err error
		value, err = request()
		done <- err
	})
	select {
	case err := <-done:
		return value, err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return value, err
	case <-time.After(lastChance):
		return *new(T), ctx.Err()
	}
}

// workers passes requests to idle goroutines. A new one must first grow its stack for the client library, which takes
// about a fifth of the client's CPU time in BenchmarkUncontended.
type workers chan func()

// workerLife is how long a goroutine accepts further requests.
const workerLife = 20 * time.Millisecond

// start runs request in another goroutine, and never blocks.
func (w workers) start(request func()) {
	select {
	case w <- request:
	default:
		go w.work(request)
	}
}

func (w workers) work(request func()) {
	for end := time.After(workerLife); ; {
		request()
		select {
		case request = <-w:
		case <-end:
			return
		}
	}
}
