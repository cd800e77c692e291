package redis

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/retry"
)

// call sends a request to the server, and translates its error. It returns soon after ctx has ended.
func call[T any](ctx context.Context, b *Backend, request func(redis.UniversalClient) (T, error)) (T, error) {
	conn := b.conn.Load()
	overdue := retry.Timeout(conn.dialer.lastAddr(), hangLimit)
	end, err := conn.takeTurn(ctx, overdue)
	if err != nil {
		return *new(T), b.noAnswer(context.Cause(ctx))
	}
	began := time.Now()
	v, err := request(conn.client)
	end()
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
	if demoted || (errors.Is(err, backend.ErrNoAnswer) && time.Since(began) >= overdue) {
		conn.leave()
	}
	return v, err
}
