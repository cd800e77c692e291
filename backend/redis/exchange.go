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

const (
	// lastChance is the time that the server has for its answer after a request was canceled. An answer saves undoing a
	// request with an unknown outcome.
	lastChance = 200 * time.Millisecond

	// sharePause is the least time between two answers that are passed on, since thousands of requests may be waiting.
	sharePause = 100 * time.Millisecond
)

// exchange is the context of one request to one server. Its socket reports the answers to it, and stops waiting when it ends.
//
// The client library tells a connection nothing about a request but its deadline. So each exchange has a deadline of its own
// in the far future, by which the socket finds it.
type exchange struct {
	context.Context
	mark time.Time

	// These are guarded by exchanges.mu.
	socket    *socket       // nil while it waits for one
	waiting   retry.Request // until then
	abandoned bool
}

// Deadline implements context.Context.
func (e *exchange) Deadline() (time.Time, bool) { return e.mark, true }

// exchanges has the unfinished requests of a client.
type exchanges struct {
	opts *Options

	mu     sync.Mutex
	byMark map[time.Time]*exchange
	count  int64
	shared time.Time // when an answer was last passed on
}

// begin registers a request for the server at addr. Until it has a socket, it depends on other requests: for its turn, for the
// name of the master, or for a connection. So their answers count as its progress.
func (x *exchanges) begin(ctx context.Context, addr string) (_ *exchange, end func()) {
	const farFuture = 1 << 32 // seconds
	e := &exchange{Context: ctx, waiting: retry.Sent(ctx, addr)}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.count++
	e.mark = time.Unix(farFuture, x.count)
	x.byMark[e.mark] = e
	stop := context.AfterFunc(ctx, func() { x.abandon(e) })
	return e, func() {
		stop()
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.byMark, e.mark)
		e.socket = nil
	}
}

// abandon makes the socket of e stop waiting. The client library then closes it.
func (x *exchanges) abandon(e *exchange) {
	if errors.Is(e.Err(), context.Canceled) {
		time.Sleep(lastChance)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	e.abandoned = true
	if s := e.socket; s != nil && s.exchange.Load() == e {
		_ = s.Conn.SetDeadline(time.Now()) // fails only if it's closed
	}
}

// assign gives s to the exchange that has this deadline, if there is one, and calls set with the real deadline.
func (x *exchanges) assign(s *socket, deadline time.Time, set func(time.Time) error) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.byMark[deadline]
	s.exchange.Store(e)
	switch {
	case e == nil:
		return set(deadline)
	case e.abandoned:
		return set(time.Now())
	}
	e.socket = s
	return set(time.Now().Add(max(retry.QuerySilence, x.opts.Connect))) // for callers without a timeout
}

// share passes an answer of the server at addr on to the requests that have no socket yet.
func (x *exchanges) share(addr string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if time.Since(x.shared) < sharePause {
		return
	}
	x.shared = time.Now()
	for _, e := range x.byMark {
		if e.socket == nil {
			e.waiting.Progressed()
			e.waiting = retry.Sent(e, addr)
			rediscommon.Heard(e)
		}
	}
}

// exchangeHook makes an exchange of each command and pipeline for the server that a dialer connects to.
type exchangeHook struct {
	dialer *dialer
	addr   string
}

func (h exchangeHook) run(ctx context.Context, send func(context.Context) error) error {
	x := h.dialer.exchanges
	if mark, _ := ctx.Deadline(); x.has(mark) { // the greeting on a new connection
		return send(ctx)
	}
	addr := h.addr
	if s := h.dialer.sentinels; s != nil {
		addr = s.current().addr
	}
	if x.opts.hasSeveralServers() {
		var cancel context.CancelFunc
		ctx, cancel = retry.OnServer(ctx, addr, x.opts.nodeTimeout())
		defer cancel()
	}
	e, end := x.begin(ctx, addr)
	defer end()
	return send(e)
}

func (x *exchanges) has(mark time.Time) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.byMark[mark] != nil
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
