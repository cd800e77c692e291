package redis

import (
	"context"
	"errors"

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
	v, err := request(watched, conn.client)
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
