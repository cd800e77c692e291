package httpclient

import (
	"crypto/tls"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"

	"github.com/dlock/dlock/internal/retry"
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
	resp, err := next.RoundTrip(req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectDone: func(_, _ string, err error) {
			if err == nil {
				connect.Progressed()
			}
		},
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
	case Passing(resp.StatusCode): // the server may have waited for a timeout of its own
		request.Load().Progressed()
	default:
		request.Load().Answered()
	}
	return resp, err
}
