package redis

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/internal/retry"
)

// sharePause is the least time between two answers that are passed on, since thousands of requests may be waiting.
const sharePause = 100 * time.Millisecond

// exchange is the context of one command or pipeline, including the greeting if it needs a new connection.
type exchange struct {
	context.Context
	request retry.Request
}

type exchangeKey struct{}

// Deadline returns when the next answer is due. The client library asks before each read, and watches nothing else.
func (e *exchange) Deadline() (time.Time, bool) { return retry.Deadline(e.Context) }

// Value implements context.Context.
func (e *exchange) Value(key any) any {
	if key == (exchangeKey{}) {
		return e
	}
	return e.Context.Value(key)
}

// exchanges has the unfinished requests of a client. They may be waiting for their turn, for the name of the master or for a
// connection, all of which make progress under other contexts.
type exchanges struct {
	opts *Options

	mu      sync.Mutex
	pending map[*pendingRequest]struct{}
	shared  time.Time // when an answer was last passed on
}

type pendingRequest struct {
	ctx     context.Context
	waiting retry.Request
	isSent  bool // to the client library, so only a new connection can help it
}

// await registers a request that waits for others. Their answers count as its progress until done is called.
func (x *exchanges) await(ctx context.Context, addr string) (done func()) {
	return x.add(&pendingRequest{ctx: ctx, waiting: retry.Sent(ctx, addr)})
}

func (x *exchanges) add(p *pendingRequest) (remove func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.pending == nil {
		x.pending = map[*pendingRequest]struct{}{}
	}
	x.pending[p] = struct{}{}
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.pending, p)
	}
}

// share passes an answer of the server at addr on to the requests that may be waiting for it.
func (x *exchanges) share(addr string, connecting bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if time.Since(x.shared) < sharePause {
		return
	}
	x.shared = time.Now()
	for p := range x.pending {
		if connecting || !p.isSent {
			p.waiting.Progressed()
			p.waiting = retry.Sent(p.ctx, addr)
			rediscommon.Heard(p.ctx)
		}
	}
}

// exchangeHook reports each command and pipeline for the server that a dialer connects to.
type exchangeHook struct {
	dialer *dialer
	addr   string
}

func (h exchangeHook) run(ctx context.Context, send func(context.Context) error) error {
	x, addr := h.dialer.exchanges, h.addr
	if s := h.dialer.sentinels; s != nil {
		addr = s.current().addr
	}
	if e, isGreeting := ctx.Value(exchangeKey{}).(*exchange); isGreeting {
		request := retry.Sent(ctx, addr)
		err := h.report(ctx, addr, send(ctx), &request)
		e.request = retry.Sent(ctx, addr)
		return err
	}
	if x.opts.hasSeveralServers() {
		var cancel context.CancelFunc
		ctx, cancel = retry.OnServer(ctx, addr, x.opts.nodeTimeout())
		defer cancel()
	}
	e := &exchange{ctx, retry.Sent(ctx, addr)}
	defer x.add(&pendingRequest{ctx: ctx, waiting: e.request, isSent: true})()
	return h.report(ctx, addr, send(e), &e.request)
}

// report notes the answer to a request that has ended with err, if there was one. It returns err.
func (h exchangeHook) report(ctx context.Context, addr string, err error, request *retry.Request) error {
	if err == nil || errors.As(err, new(redis.Error)) {
		request.Answered()
		rediscommon.Heard(ctx)
		h.dialer.exchanges.share(addr, h.dialer.toSentinel)
	}
	return err
}

// ProcessHook covers a command.
func (h exchangeHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return h.run(ctx, func(ctx context.Context) error { return next(ctx, cmd) })
	}
}

// ProcessPipelineHook covers a pipeline.
func (h exchangeHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h.run(ctx, func(ctx context.Context) error { return next(ctx, cmds) })
	}
}

// DialHook changes nothing.
func (exchangeHook) DialHook(next redis.DialHook) redis.DialHook { return next }
