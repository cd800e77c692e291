package httpclient

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// network is a server in memory whose answers take 100 ms.
type network struct {
	mu         sync.Mutex
	open, most int // connections
	silent     bool
	epoch      int // connections of earlier ones stay silent
}

func (n *network) client(bound int) *http.Client {
	t := NewTransport(Options{Direct: true, Idle: bound})
	t.DialContext = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go n.serve(far)
		return near, nil
	}
	return New(Bounded(t, NewLimiter("server", bound)))
}

func (n *network) change(edit func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	edit()
}

func (n *network) serve(c net.Conn) {
	var epoch int
	n.change(func() { n.open++; epoch = n.epoch })
	defer n.change(func() { n.open-- })
	for in := bufio.NewReader(c); ; {
		req, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		io.Copy(io.Discard, req.Body)
		time.Sleep(100 * time.Millisecond)
		var answers bool
		n.change(func() { n.most = max(n.most, n.open); answers = !n.silent && epoch == n.epoch })
		if answers {
			io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
		}
	}
}

func sendAll(ctx context.Context, c *http.Client, n int) {
	var all sync.WaitGroup
	for range n {
		all.Go(func() { put(ctx, c, "http://server") })
	}
	all.Wait()
}

func TestConnectionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n network
		c := n.client(4)
		defer c.CloseIdleConnections()
		if sendAll(t.Context(), c, 100); n.most != 4 {
			t.Errorf("%d connections to a server that answers, want 4", n.most)
		}
		n.change(func() { n.silent = true })
		ctx, cancel := context.WithTimeout(t.Context(), 10*UsuallyOverdue+time.Second)
		defer cancel()
		sendAll(ctx, c, 100)
		if synctest.Wait(); n.most != 12 {
			t.Errorf("%d connections to a silent server, want 12", n.most)
		}
	})
}

func TestNextTryAvoidsOldConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n network
		c := n.client(4)
		defer c.CloseIdleConnections()
		sendAll(t.Context(), c, 4)
		n.change(func() { n.epoch++ })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go put(ctx, c, "http://server")
		time.Sleep(2 * time.Second)
		if _, body, err := put(ctx, c, "http://server"); body != "ok" {
			t.Errorf("beside a request that hangs: %q, %v", body, err)
		}
	})
}

// With HTTP/2, a second try would be another stream of the connection that hangs.
func TestNoHTTP2(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Proto) }))
	s.EnableHTTP2 = true
	s.StartTLS()
	defer s.Close()
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	c := New(Bounded(NewTransport(Options{TLS: &tls.Config{RootCAs: roots}}), NewLimiter(s.URL, 1)))
	if _, proto, err := put(t.Context(), c, s.URL); proto != "HTTP/1.1" {
		t.Errorf("%q, %v", proto, err)
	}
}
