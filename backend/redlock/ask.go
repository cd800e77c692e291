package redlock

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/debuglog"
)

// How long the other servers may be silent after a majority has answered. See waitForMinority for a slow majority.
const (
	lateLimit   = 50 * time.Millisecond  // if the majority has decided
	splitLimit  = 250 * time.Millisecond // if it disagrees
	reportLimit = time.Second            // if every server should answer: inspect, doctor, release --force, Forget
)

// request is one request to one server.
type request[T any] func(context.Context, *server) (T, error)

// answer is what one server answered.
type answer[T any] struct {
	*server
	value T
	err   error
}

// round is one request that was sent to several servers.
type round[T any] struct {
	answers  chan answer[T] // one for each server
	heard    chan *server   // a server has answered on the way, for example to the greeting on a new connection
	obsolete *atomic.Bool   // set it to keep requests that are still connecting from being sent
}

// send sends a request to some servers at once. Each request goes on until its server has been silent for timeout, also if
// nobody waits for its answer.
func send[T any](b *Backend, servers []*server, timeout time.Duration, do request[T]) round[T] {
	const roundTrips = 8 // of one request, with a new connection and an unknown script
	r := round[T]{make(chan answer[T], len(servers)), make(chan *server, roundTrips*len(servers)), new(atomic.Bool)}
	for _, s := range servers {
		s.pending.Go(func() {
			ctx, cancel := retry.WithTimeout(b.life, timeout)
			defer cancel()
			value, err := do(rediscommon.Listen(ctx, func() {
				if r.obsolete.Load() {
					cancel()
				}
				select {
				case r.heard <- s:
				default:
				}
			}), s)
			if backend.Retryable(err) {
				debuglog.Event("one server failed", debuglog.Server(s.addr), debuglog.Err(err))
			}
			b.report(s, err)
			r.answers <- answer[T]{s, value, err}
		})
	}
	return r
}

// retryLoop is contend.Release or contend.Undo.
type retryLoop func(context.Context, func(context.Context) error) error

// sendRelease is send for a request that ends a lease. loop repeats it on each server until that server has failed for a whole
// TTL, whether with silence or with errors, since the lease has then ended by itself.
func sendRelease(b *Backend, servers []*server, ttl time.Duration, loop retryLoop, do request[struct{}]) round[struct{}] {
	return send(b, servers, ttl, func(ctx context.Context, s *server) (struct{}, error) {
		ctx, cancel := retry.WithBudget(ctx, ttl)
		defer cancel()
		var last error
		return struct{}{}, loop(ctx, func(ctx context.Context) error {
			if last != nil && !errors.Is(last, backend.ErrNoAnswer) {
				ctx = rediscommon.Listen(ctx, func() {}) // further errors are no progress for the caller either
			}
			_, last = do(ctx, s)
			return last
		})
	})
}

// timeoutOf returns the timeout for the requests of an operation, so that no server is given up while the operation waits for it.
func timeoutOf(ctx context.Context) time.Duration {
	deadline, limited := retry.Deadline(ctx)
	if !limited {
		return retry.QuerySilence
	}
	return max(time.Until(deadline), retry.LongTimeout)
}

// ask sends a request to all servers, and returns one answer for each. See collect for late.
func ask[T any](ctx context.Context, b *Backend, late time.Duration, do request[T]) []answer[T] {
	return collect(ctx, b, late, send(b, b.servers, timeoutOf(ctx), do))
}

// collect returns one answer for each server. Once a majority has agreed, it waits up to late for the other servers. Once
// no majority is possible, it waits at least lateLimit, so that the caller learns what is wrong.
func collect[T any](ctx context.Context, b *Backend, late time.Duration, r round[T]) []answer[T] {
	answers := make([]answer[T], len(b.servers))
	for i, s := range b.servers {
		answers[i] = answer[T]{server: s, err: &backend.ServiceError{Msg: s.Address() + " does not answer", Kind: backend.ErrNoAnswer}}
	}
	p := newProgress(ctx, b.servers, b.majority())
	votes := tally{majority: b.majority(), veto: b.veto()}
	for len(p.open) > 0 {
		var timeout <-chan time.Time
		switch {
		case votes.hasAgreed() && late == 0:
			return answers
		case votes.isDecided():
			timeout = p.waitForMinority(max(late, lateLimit))
		case votes.majorityWorks():
			timeout = p.waitForTiebreak()
		}
		select {
		case s := <-r.heard:
			p.hear(s)
		case a := <-r.answers:
			answers[a.index] = a
			p.finish(a.server, a.err)
			votes.add(a.err)
		case <-timeout:
			p.report()
			return answers
		case <-ctx.Done():
			return answers
		}
	}
	return answers
}
