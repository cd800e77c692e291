package etcd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/dial"
	"github.com/dlock/dlock/internal/httpclient"
	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/internal/retry"
)

const (
	answerLimit   = 10 * time.Second // for a request without a near deadline. etcd itself gives up after 7 seconds
	longestAnswer = 30 * time.Second // a deadline up to this one counts, since the network may be slow
	dialLimit     = time.Second      // for one server, if there are others

	mostRequests = 32 // at once, beside the watches
)

// client sends requests with one login. After a new login, and when the credentials were read again, another client
// replaces it.
type client struct {
	usual   *http.Client
	watches *http.Client // the end of a watch closes its connection, and the next request must not wait for a new one
	login   backend.Login
	token   string // proves the login; empty before it
}

func newClient(o Options) *client {
	transport := httpclient.NewTransport(httpclient.Options{TLS: o.TLS, Direct: true, Idle: parallelBatches})
	if len(o.Hosts) > 1 {
		transport.DialContext = (&dialer{servers: int32(len(o.Hosts))}).dial
	}
	return &client{login: o.Login, usual: httpclient.New(httpclient.Bounded(transport, mostRequests)), watches: httpclient.New(transport.Clone())}
}

func (c *client) close() {
	c.usual.CloseIdleConnections()
	c.watches.CloseIdleConnections()
}

// dialer soon gives up a server, since there are others. The limit doubles whenever all of them have exceeded it.
type dialer struct {
	servers  int32
	timeouts atomic.Int32
}

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	const mostDoublings = 4
	began := time.Now()
	c, err := (dial.Dialer{Timeout: dialLimit << min(d.timeouts.Load()/d.servers, mostDoublings)}).DialContext(ctx, network, address)
	if slow := time.Since(began) >= dialLimit; slow && err != nil {
		d.timeouts.Add(1)
	} else if !slow && err == nil {
		d.timeouts.Store(0)
	}
	return c, err
}

// request is a request to the JSON interface of etcd.
type request struct {
	path string
	in   any
	once bool // repeating the request would change its result
	read func(io.Reader) error
}

// call sends a request and decodes the answer into out.
func (b *Backend) call(ctx context.Context, path string, in, out any, once bool) error {
	if deadline, ok := retry.Deadline(ctx); !ok || time.Until(deadline) > longestAnswer {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, answerLimit)
		defer cancel()
	}
	return b.send(ctx, request{path, in, once, decodeInto(out)})
}

// decodeInto returns a function that reads a whole answer, so that its connection can be used again.
func decodeInto(out any) func(io.Reader) error {
	return func(body io.Reader) error {
		data, err := limited.ReadAll(body, limited.Record)
		if err != nil {
			return err
		}
		return json.NewDecoder(bytes.NewReader(data)).Decode(out) // a stream may add an error after its answer
	}
}

// send sends a request. If etcd refuses credentials that it accepted before, they are read again.
func (b *Backend) send(ctx context.Context, r request) error {
	return b.reloader.Connect(b.opts.String(), func() error { return b.sendLoggedIn(ctx, r) }, refused, func(o Options) {
		if (o.TLS != nil) == (b.opts.TLS != nil) {
			o.Hosts = b.opts.Hosts
			b.client.Swap(newClient(o)).close()
		}
	})
}

// noLogin stands for the token while authentication is not enabled. etcd ignores it then.
const noLogin = "none"

// errToken means that a login has expired, or that the server has forgotten it.
var errToken = errors.New("the login has expired")

// sendLoggedIn sends a request after a login, if the URL has a user.
func (b *Backend) sendLoggedIn(ctx context.Context, r request) error {
	for try := range 2 {
		c := b.client.Load()
		if c.login.User != "" && (c.token == "" || try > 0) {
			next, err := b.logIn(ctx, c)
			if err != nil {
				return err
			}
			b.client.CompareAndSwap(c, next)
			c = next
		}
		if err := b.sendAs(ctx, c, r); !errors.Is(err, errToken) {
			return err
		}
	}
	return &backend.ServiceError{Msg: b.opts.String() + ": " + errToken.Error(), Kind: backend.ErrUnavailable, Err: errToken, Unchanged: true}
}

// logIn returns a client with a new token.
func (b *Backend) logIn(ctx context.Context, c *client) (*client, error) {
	next := &client{usual: c.usual, watches: c.watches, login: c.login}
	answer := struct{ Token string }{}
	err := b.sendAs(ctx, next, request{"auth/authenticate", object{"name": c.login.User, "password": c.login.Password}, false, decodeInto(&answer)})
	if is(err, "authentication is not enabled") {
		answer.Token, err = noLogin, nil
	}
	next.token = answer.Token
	return next, err
}

// sendAs sends a request to one server after another, until one works.
func (b *Backend) sendAs(ctx context.Context, c *client, r request) error {
	body, err := json.Marshal(r.in)
	if err != nil {
		return err
	}
	for n, left := b.server.Load(), len(b.opts.Hosts); ; n, left = n+1, left-1 {
		overdue := time.AfterFunc(httpclient.Overdue(b.opts.Hosts[int(n)%len(b.opts.Hosts)], httpclient.UsuallyOverdue), func() { // so that a second try does not wait for the same server
			if r.path != watchPath {
				b.server.CompareAndSwap(n, n+1)
			}
		})
		err := b.post(ctx, c, int(n)%len(b.opts.Hosts), left, body, r)
		overdue.Stop()
		if err == nil || !backend.Retryable(err) {
			return err
		}
		if r.path != watchPath && !backend.Unchanged(err) && !errors.Is(ctx.Err(), context.Canceled) {
			b.unanswered.Store(true)
		}
		b.server.CompareAndSwap(n, n+1)
		if left <= 1 || ctx.Err() != nil || r.once && !backend.Unchanged(err) {
			return err
		}
	}
}

// post sends a request to one server. left is the number of servers still to try, including this one. A request that may be
// repeated gets only its share of the time until the deadline, so that a silent server leaves time for the others.
func (b *Backend) post(ctx context.Context, c *client, server, left int, body []byte, r request) error {
	if deadline, ok := retry.Deadline(ctx); ok && left > 1 && !r.once {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/time.Duration(left))
		defer cancel()
	}
	if !r.once {
		ctx = httpclient.Repeatable(ctx)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, b.url(server, "/v3/"+r.path), bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Grpc-Metadata-Hasleader", "true") // a server without a leader refuses the request at once
	if c.token != "" {
		req.Header.Set("Authorization", c.token)
	}
	pool := c.usual
	if r.path == watchPath {
		pool = c.watches
	}
	resp, err := pool.Do(req)
	if err != nil {
		return b.networkError(err)
	}
	defer resp.Body.Close()
	b.clock.Observe(resp.Header.Get("Date"), time.Now())
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
		return b.translate(resp.StatusCode, text)
	}
	if err := r.read(resp.Body); err != nil {
		return b.networkError(err)
	}
	return nil
}

// url returns the address of a path on one of the servers.
func (b *Backend) url(server int, path string) string {
	if b.opts.TLS != nil {
		return "https://" + b.opts.Hosts[server] + path
	}
	return "http://" + b.opts.Hosts[server] + path
}
