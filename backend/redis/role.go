package redis

import (
	"context"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
)

// role is what a single server said about itself in its last answer to HELLO, which each new connection sends.
type role struct{ replica, sentinel atomic.Bool }

// readHello notes the answer if cmd is a HELLO. It returns err.
func (r *role) readHello(cmd redis.Cmder, err error) error {
	if hello, ok := cmd.(*redis.MapStringInterfaceCmd); ok && err == nil && cmd.Name() == "hello" {
		r.replica.Store(hello.Val()["role"] == "replica")
		r.sentinel.Store(hello.Val()["mode"] == "sentinel")
	}
	return err
}

// refuseReplica returns an error if a replica has answered. With replica-read-only no, it accepts writes that its
// primary never sees. A primary gets no request.
func (b *Backend) refuseReplica(ctx context.Context) error {
	if !b.role.replica.Load() {
		return nil
	}
	_, err := call(ctx, b, func(ctx context.Context, client redis.UniversalClient) (any, error) { // it may have been promoted
		return nil, client.Process(ctx, redis.NewMapStringInterfaceCmd(ctx, "hello"))
	})
	if err != nil || !b.role.replica.Load() {
		return err
	}
	b.conn.Load().leave()
	msg := b.opts.address() + " is a writable replica, whose locks exclude nobody on its primary: name the primary"
	return &backend.ServiceError{Msg: msg, Kind: backend.ErrUnavailable, Final: true}
}
