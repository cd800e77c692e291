// Package httpclient has what all lock services with an HTTP interface share: connections, errors, and credentials that
// are slow to get. Package retry repeats failed requests.
package httpclient

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend/request/dial"
	"github.com/dlock/dlock/backend/request/retry"
)

// Options describe the connections to a service.
type Options struct {
	TLS       *tls.Config
	Proxy     *url.URL      // nil for HTTPS_PROXY, HTTP_PROXY and NO_PROXY
	Direct    bool          // use no proxy
	DialLimit time.Duration // 0 for none
	Dial      DialFunc      // replaces the usual way to connect, unless it is nil
	Idle      int           // connections that stay open for each host; 0 means 2
}

// NewTransport returns a pool of connections. It uses HTTP/1.1, so that a request that is not answered costs only its own
// connection. A slow connection is still completed after its request was given up, and serves the next one.
func NewTransport(o Options) *http.Transport {
	if o.Dial == nil {
		o.Dial = dial.Dialer{Timeout: o.DialLimit}.DialContext
	}
	t := &http.Transport{
		DialContext:            dialReported(o.Dial),
		TLSClientConfig:        o.TLS,
		TLSHandshakeTimeout:    time.Minute,
		IdleConnTimeout:        time.Minute, // before firewalls forget them
		MaxIdleConnsPerHost:    o.Idle,
		MaxResponseHeaderBytes: 1 << 20,
		DisableCompression:     true, // it costs the server more than it saves
	}
	if !o.Direct {
		t.Proxy = o.chooseProxy
	}
	return t
}

// New returns a client that obeys Retry-After and Repeatable, and reports its round trips to package retry. It follows no
// redirect: a write would be repeated as a GET, whose success proves nothing.
func New(transport http.RoundTripper) *http.Client {
	return &http.Client{
		Transport:     &roundTripper{next: transport},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

type repeatableKey struct{}

// Repeatable returns a context for a request that may arrive twice, as any GET may. If the server has closed a
// connection that was used before, the request is sent again at once.
func Repeatable(ctx context.Context) context.Context {
	return context.WithValue(ctx, repeatableKey{}, true)
}

// IsRepeatable reports whether ctx comes from Repeatable.
func IsRepeatable(ctx context.Context) bool { return ctx.Value(repeatableKey{}) != nil }

// longestRetryAfter limits the pause that a server can ask for, since leases must be renewed.
const longestRetryAfter = 5 * time.Second

type roundTripper struct {
	next      http.RoundTripper
	notBefore sync.Map // from a host to the time.Time in its last Retry-After
}

// RoundTrip implements http.RoundTripper.
func (t *roundTripper) RoundTrip(req *http.Request) (*http.Response, error) {
	t.pause(req)
	resp, err := t.send(req)
	if err == nil && IsTransient(resp.StatusCode) {
		t.notBefore.Store(req.URL.Host, time.Now().Add(retryAfter(resp.Header)))
	}
	return resp, err
}

// pause waits as long as the server has asked for, but leaves the request a third of its time.
func (t *roundTripper) pause(req *http.Request) {
	until, ok := t.notBefore.Load(req.URL.Host)
	if !ok {
		return
	}
	d := time.Until(until.(time.Time))
	if end, ok := retry.Deadline(req.Context()); ok {
		d = min(d, time.Until(end)/3*2)
	}
	if d > 0 {
		_ = retry.Sleep(req.Context(), d) // the request reports the end of its context
	}
}

// retryAfter returns the pause that an answer asks for: a number of seconds, or a date on the server's clock.
func retryAfter(h http.Header) time.Duration {
	if seconds, err := strconv.ParseUint(h.Get("Retry-After"), 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, longestRetryAfter)
	}
	until, err := http.ParseTime(h.Get("Retry-After"))
	now, errNow := http.ParseTime(h.Get("Date"))
	if err != nil || errNow != nil {
		return 0
	}
	return min(until.Sub(now), longestRetryAfter)
}

// send sends a request, and repeats it if Repeatable allows that. Each failure uses up an old connection.
func (t *roundTripper) send(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	if (req.Method != http.MethodGet && !IsRepeatable(ctx)) || (req.Body != nil && req.GetBody == nil) {
		return sendReported(t.next, req)
	}
	var reused atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { reused.Store(c.Reused) }}
	resp, err := sendReported(t.next, req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if !reused.Load() || !Closed(err) {
		return resp, err
	}
	again := req.Clone(ctx)
	if req.Body != nil {
		body, errBody := req.GetBody()
		if errBody != nil {
			return nil, err
		}
		again.Body = body
	}
	if resp, errAgain := t.send(again); errAgain == nil {
		return resp, nil
	}
	return nil, err // the first error, since "connection refused" would claim that nothing has arrived
}

// CloseIdleConnections is what http.Client calls to close them.
func (t *roundTripper) CloseIdleConnections() {
	(&http.Client{Transport: t.next}).CloseIdleConnections()
}
