package httpclient

import (
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend/request/inflight"
	"github.com/dlock/dlock/backend/request/retry"
)

// UsuallyOverdue is the time after which a request to a quick server may never get an answer. It is shorter than the time
// between two tries to renew a lease of the default length. Such a request no longer holds up others, and etcd's next server is asked.
const UsuallyOverdue = 1500 * time.Millisecond

// Overdue returns when a request to the server at address is overdue: after the usual time, or later if its answers have
// been slow. That is before the attempt times out, so that the next one can avoid what hangs.
func Overdue(address string, usual time.Duration) time.Duration {
	return max(usual, retry.Timeout(address, 0)/4*3)
}

// Pool sends requests over connections that it keeps open.
type Pool interface {
	http.RoundTripper
	CloseIdleConnections()
}

// NewLimiter returns a limiter that lets n requests to the service at address run at once in each of its lanes. No request
// waits for one that is Overdue. That one keeps running, until 2n later ones are overdue too.
func NewLimiter(address string, n int) *inflight.Limiter {
	return inflight.NewLimiter(address, inflight.Limits{Running: n, HangsAfter: UsuallyOverdue, Hanging: 2 * n, Overflow: inflight.CancelOldest})
}

// Bounded limits the connections of a transport, so that many locks in one process do not fill a server.
//
// The server of an Overdue request may have vanished, so the next request does not use the connections that were idle meanwhile.
func Bounded(t *http.Transport, limiter *inflight.Limiter) Pool {
	return &bounded{Transport: t, limiter: limiter}
}

type watchKey struct{}

// Watch marks a long poll, which the server only answers when something changes. Such a request bypasses the limiter, is never
// Overdue, and doesn't make the server count as slow.
func Watch(ctx context.Context) context.Context { return context.WithValue(ctx, watchKey{}, true) }

func isWatch(ctx context.Context) bool { return ctx.Value(watchKey{}) != nil }

type bounded struct {
	*http.Transport
	limiter *inflight.Limiter
	stale   atomic.Bool // the idle connections may lead nowhere
}

// RoundTrip implements http.RoundTripper.
func (b *bounded) RoundTrip(req *http.Request) (*http.Response, error) {
	if isWatch(req.Context()) {
		return b.send(req)
	}
	ctx, leave, err := b.limiter.Enter(req.Context(), req.URL.Host)
	if err != nil {
		if req.Body != nil {
			req.Body.Close()
		}
		return nil, err
	}
	retry.Sent(ctx, req.URL.Host) // lets the limiter's timer for hanging requests allow for a slow server
	var connected atomic.Bool
	overdue := Overdue(req.URL.Host, UsuallyOverdue)
	timer := time.AfterFunc(overdue, func() {
		if connected.Load() {
			b.stale.Store(true)
		}
		b.limiter.ReportHanging(ctx)
	})
	end := func() {
		timer.Stop()
		leave()
	}
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	sent := time.Now()
	resp, err := b.send(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil {
		end()
		return nil, err
	}
	if time.Since(sent) > overdue {
		b.stale.Store(false) // the network is only slow, and a new connection would take long
	}
	if !IsTransient(resp.StatusCode) {
		b.limiter.ReportProgress()
	}
	resp.Body = &body{resp.Body, end}
	return resp, nil
}

func (b *bounded) send(req *http.Request) (*http.Response, error) {
	if b.stale.Swap(false) {
		b.CloseIdleConnections()
	}
	return b.Transport.RoundTrip(req)
}

// body ends a request when it is closed.
type body struct {
	io.ReadCloser
	end func()
}

// Close implements io.Closer.
func (b *body) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}
