package httpclient

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"

	"github.com/dlock/dlock/backend/request/retry"
)

// sendReported sends a request, and reports each of its round trips to package retry. A new connection has its own.
func sendReported(next http.RoundTripper, req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	if isWatch(ctx) {
		return next.RoundTrip(req)
	}
	sent := func() *retry.Request { return new(retry.Sent(ctx, req.URL.Host)) }
	connect := sent()
	var handshake, request atomic.Pointer[retry.Request] // the request may take another connection than the one it has started
	request.Store(connect)
	connecting := context.WithValue(ctx, connectKey{}, connect)
	resp, err := next.RoundTrip(req.WithContext(httptrace.WithClientTrace(connecting, &httptrace.ClientTrace{
		TLSHandshakeStart: func() { handshake.Store(sent()) },
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) {
			if err == nil {
				handshake.Load().Answered()
			}
		},
		GotConn: func(httptrace.GotConnInfo) { request.Store(sent()) },
	})))
	switch {
	case err != nil:
	case IsTransient(resp.StatusCode): // the server may have waited for a timeout of its own
		request.Load().Progressed()
	default:
		request.Load().Answered()
	}
	return resp, err
}

// connectKey leads to the *retry.Request for which a connection is made.
type connectKey struct{}

// DialFunc is the type of http.Transport.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dialReported reports a slow new connection and the first data of each as progress. TLS 1.2 and proxies need a second round
// trip before the handshake is done.
func dialReported(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		r, reported := ctx.Value(connectKey{}).(*retry.Request)
		if err != nil || !reported {
			return c, err
		}
		r.Connected()
		return &reportingConn{c, sync.OnceFunc(r.Progressed)}, nil
	}
}

type reportingConn struct {
	net.Conn
	received func()
}

// Read implements io.Reader.
func (c *reportingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.received()
	}
	return n, err
}
