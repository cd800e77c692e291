package httpclient

import (
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/internal/retry"
)

// UsuallyOverdue is the time after which a request to a quick server may never get an answer. It is shorter than the time
// between two tries to renew a lease of the default length.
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

// Bounded limits the connections of a transport, so that many locks in one process do not fill a server. At most n
// requests run at once, and others wait for them.
//
// No request waits for one that is Overdue. That one keeps running, until 2n later ones are overdue too. And since its
// server may have vanished, the next request does not use the connections that were idle meanwhile.
func Bounded(t *http.Transport, n int) Pool {
	return &bounded{Transport: t, running: make(chan struct{}, n)}
}

type watchKey struct{}

// Watch returns a context for a request that waits on the server. Bounded neither counts it nor takes it for overdue,
// and its delay is no answer time.
func Watch(ctx context.Context) context.Context { return context.WithValue(ctx, watchKey{}, true) }

func isWatch(ctx context.Context) bool { return ctx.Value(watchKey{}) != nil }

type bounded struct {
	*http.Transport
	running chan struct{} // has an element for each request that is not overdue
	stale   atomic.Bool   // the idle connections may lead nowhere

	mu      sync.Mutex
	overdue []*call // oldest first
}

// call is one request, until its answer is read.
type call struct {
	cancel    context.CancelFunc
	connected atomic.Bool
	ended     bool
}

// RoundTrip implements http.RoundTripper.
func (b *bounded) RoundTrip(req *http.Request) (*http.Response, error) {
	if isWatch(req.Context()) {
		return b.send(req)
	}
	select {
	case b.running <- struct{}{}:
	case <-req.Context().Done():
		if req.Body != nil {
			req.Body.Close()
		}
		return nil, req.Context().Err()
	}
	ctx, cancel := context.WithCancel(req.Context())
	c := &call{cancel: cancel}
	overdue := Overdue(req.URL.Host, UsuallyOverdue)
	timer := time.AfterFunc(overdue, func() { b.setAside(c) })
	end := sync.OnceFunc(func() { b.end(c, timer) })
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { c.connected.Store(true) }}
	sent := time.Now()
	resp, err := b.send(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil {
		end()
		return nil, err
	}
	if time.Since(sent) > overdue {
		b.stale.Store(false) // the network is only slow, and a new connection would take long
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

// setAside lets another request take the place of an overdue one.
func (b *bounded) setAside(c *call) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !c.ended {
		if c.connected.Load() {
			b.stale.Store(true)
		}
		b.overdue = append(b.overdue, c)
	}
	if len(b.overdue) > 2*cap(b.running) {
		b.overdue[0].cancel()
		b.overdue = b.overdue[1:]
	}
	<-b.running
}

func (b *bounded) end(c *call, timer *time.Timer) {
	c.cancel()
	if timer.Stop() {
		<-b.running
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c.ended = true
	b.overdue = slices.DeleteFunc(b.overdue, func(other *call) bool { return other == c })
}

// body ends a call when it is closed.
type body struct {
	io.ReadCloser
	end func()
}

// Close implements io.Closer.
func (b *body) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}
