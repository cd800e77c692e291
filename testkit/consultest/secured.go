package consultest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/testkit/integration"
)

// StartSecured starts a server that lets nobody do anything without an ACL token; the
// one that is given may do everything.
func StartSecured(t testing.TB, token string) *Server {
	t.Helper()
	for range 10 {
		s := prepare(t, 1, []string{fmt.Sprintf(`
acl {
  enabled = true
  default_policy = "deny"
  tokens { initial_management = %q, agent = %q }
}`, token, token)})
		s.token = token
		err := s.launch()
		if err == nil {
			err = s.awaitLeader()
		}
		if err == nil {
			return s
		}
		if !errors.Is(err, errPortTaken) {
			t.Fatal(err)
		}
	}
	t.Fatal("consul: each port was taken before it could be used")
	panic("unreachable")
}

// newClient returns a client of what listens at host:port.
func newClient(t testing.TB, addr, token string) *api.Client {
	t.Helper()
	c, err := api.NewClient(&api.Config{Scheme: "http", Address: addr, Token: token, Transport: api.DefaultConfig().Transport})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// front starts what stands before a server and passes requests on, and returns its URL. It closes new connections while
// full is set.
func front(
	t testing.TB, s *Server, full *atomic.Bool, pass func(proxy http.Handler, w http.ResponseWriter, r *http.Request),
) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Addr()})
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 1000}
	l := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		pass(integration.Buffered(proxy), w, r)
	}))
	l.Config.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateNew && full.Load() {
			c.Close()
		}
	}
	l.Start()
	t.Cleanup(func() {
		// A failed test may still hold a lock. If its watch could reconnect, Close would wait for it.
		full.Store(true)
		l.CloseClientConnections()
		l.Close()
	})
	return "consul://" + strings.TrimPrefix(l.URL, "http://")
}

// Observe starts a proxy in front of a server, and returns its URL. The proxy calls see before it passes a request on.
func Observe(t testing.TB, s *Server, see func(*http.Request)) string {
	return front(t, s, new(atomic.Bool), func(proxy http.Handler, w http.ResponseWriter, r *http.Request) {
		see(r)
		proxy.ServeHTTP(w, r)
	})
}

// Counter passes requests on to a server and counts them.
type Counter struct {
	URL  string
	Full atomic.Bool // accept no new connections
	n    atomic.Int64
}

// Count starts a Counter in front of a server.
func Count(t testing.TB, s *Server) *Counter {
	c := &Counter{}
	c.URL = front(t, s, &c.Full, func(proxy http.Handler, w http.ResponseWriter, r *http.Request) {
		c.n.Add(1)
		proxy.ServeHTTP(w, r)
	})
	return c
}

// Requests is how many there were.
func (c *Counter) Requests() int64 { return c.n.Load() }

// Post passes requests on to a server, and delays chosen transactions. A delayed one
// arrives even if its sender has given up, since Consul cancels no request.
type Post struct {
	URL string

	mu   sync.Mutex
	held []*Letter
}

// Letter is a transaction that comes late.
type Letter struct {
	is                 func(api.KVTxnOps) bool
	sent, arrive, done chan struct{}
}

// Delay starts a Post in front of a server.
func Delay(t testing.TB, s *Server) *Post {
	p := &Post{}
	p.URL = front(t, s, new(atomic.Bool), func(proxy http.Handler, w http.ResponseWriter, r *http.Request) {
		if letter := p.letter(r); letter != nil {
			close(letter.sent)
			defer close(letter.done)
			select {
			case <-letter.arrive:
			case <-t.Context().Done():
				return
			}
		}
		ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
		defer cancel()
		proxy.ServeHTTP(w, r.WithContext(ctx))
	})
	return p
}

// Hold keeps the next transaction that is such a one.
func (p *Post) Hold(is func(api.KVTxnOps) bool) *Letter {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := &Letter{is, make(chan struct{}), make(chan struct{}), make(chan struct{})}
	p.held = append(p.held, l)
	return l
}

// Sent waits until the transaction was sent.
func (l *Letter) Sent(t testing.TB) {
	t.Helper()
	select {
	case <-l.sent:
	case <-time.After(time.Minute):
		t.Fatal("the transaction was never sent")
	}
}

// Deliver lets it arrive, and returns when the server has carried it out or refused it.
func (l *Letter) Deliver() {
	close(l.arrive)
	<-l.done
}

// letter is the one that a request is, if it is to be held.
func (p *Post) letter(r *http.Request) *Letter {
	ops := operationsOf(r)
	if ops == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, l := range p.held {
		if l.is(ops) {
			p.held = append(p.held[:i:i], p.held[i+1:]...)
			return l
		}
	}
	return nil
}

// operationsOf returns the operations of a transaction, or nil for any other request.
func operationsOf(r *http.Request) (ops api.KVTxnOps) {
	if r.URL.Path != "/v1/txn" {
		return nil
	}
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	var steps []struct{ KV *api.KVTxnOp }
	_ = json.Unmarshal(body, &steps)
	for _, s := range steps {
		ops = append(ops, s.KV)
	}
	return ops
}
