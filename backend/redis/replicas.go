package redis

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
)

// runReplicated runs a script, and waits until Options.Replicas replicas have what it wrote. If there are fewer, it
// returns an error and the reply.
func (b *Backend) runReplicated(ctx context.Context, s script, k lockKeys, args ...any) (reply, error) {
	if b.opts.Replicas == 0 {
		return b.run(ctx, s, k, args...)
	}
	return b.confirmed(ctx, func() (reply, error) { return b.evalReplicated(ctx, s, k, args...) })
}

func (b *Backend) evalReplicated(ctx context.Context, s script, k lockKeys, args ...any) (reply, error) {
	args = b.firstArgs(args)
	type replies struct{ eval, wait *redis.Cmd }
	got, err := call(ctx, b, func(ctx context.Context, _ redis.UniversalClient) (replies, error) {
		node, err := b.conn.Load().masterOf(ctx, k[keyLock])
		if err != nil {
			return replies{}, err
		}
		eval, wait, err := b.pipe(ctx, node, func(p redis.Pipeliner) *redis.Cmd { return s().EvalSha(ctx, p, k, args...) })
		if isUnknownScript(eval.Err()) {
			eval, wait, err = b.pipe(ctx, node, func(p redis.Pipeliner) *redis.Cmd { return s().Eval(ctx, p, k, args...) })
		}
		return replies{eval, wait}, b.withCommand(ctx, s, k, cmp.Or(err, eval.Err()))
	})
	if err != nil {
		return nil, err
	}
	r, err := parse(got.eval.Val())
	acknowledged, waitErr := got.wait.Int64() // 0 if it failed
	if err == nil && redis.HasErrorPrefix(waitErr, "NOPERM") {
		return r, b.translate(waitErr)
	}
	if err == nil && acknowledged < int64(b.opts.Replicas) {
		msg := fmt.Sprintf("%s: %d of the %d replicas that ?replicas asks for acknowledged in time", b.opts.address(), acknowledged, b.opts.Replicas)
		err = &backend.ServiceError{Msg: msg, Kind: backend.ErrUnavailable}
	}
	return r, err
}

// pipe sends a script and WAIT together, since WAIT only counts the writes of its own connection.
func (b *Backend) pipe(ctx context.Context, node redis.Cmdable, eval func(redis.Pipeliner) *redis.Cmd) (cmd, wait *redis.Cmd, err error) {
	p := node.Pipeline()
	cmd, wait = eval(p), p.Do(ctx, "WAIT", b.opts.Replicas, replicaLimit.Milliseconds())
	return cmd, wait, exec(ctx, p)
}

// replicaLimit is the time that replicas have to acknowledge a write. The server is silent during WAIT, so this must stay well
// below an attempt's timeout in backend/request/retry, or missing replicas would look like a server that doesn't answer.
const replicaLimit = 500 * time.Millisecond
