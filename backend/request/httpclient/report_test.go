package httpclient

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
)

// slowConn is the server's end of a connection. What it writes after a read takes delay.
type slowConn struct {
	net.Conn
	delay time.Duration
	asked bool
}

func (c *slowConn) Read(p []byte) (int, error) {
	c.asked = true
	return c.Conn.Read(p)
}

func (c *slowConn) Write(p []byte) (int, error) {
	if c.asked {
		time.Sleep(c.delay)
	}
	c.asked = false
	return c.Conn.Write(p)
}

// slowServer returns a client and the name of a server in memory. Its TLS handshake has two round trips.
func slowServer(t *testing.T, certificates []tls.Certificate, delay time.Duration) (*http.Client, string) {
	serve := func(plain net.Conn) {
		defer plain.Close()
		c := tls.Server(&slowConn{Conn: plain, delay: delay}, &tls.Config{Certificates: certificates, MaxVersion: tls.VersionTLS12})
		for in := bufio.NewReader(c); ; {
			req, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			io.Copy(io.Discard, req.Body)
			io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
		}
	}
	transport := NewTransport(Options{Direct: true, TLS: &tls.Config{InsecureSkipVerify: true}, Dial: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go serve(far)
		return near, nil
	}})
	t.Cleanup(transport.CloseIdleConnections)
	return New(Bounded(transport, NewLimiter("server", 1))), "server-" + rand.Text()
}

func TestAnswersRestartTheTimeout(t *testing.T) {
	s := httptest.NewTLSServer(nil)
	s.Close()
	certificates := s.TLS.Certificates
	synctest.Test(t, func(t *testing.T) {
		c, host := slowServer(t, certificates, 2*time.Second)
		ctx, cancel := retry.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for range 3 {
			if _, _, err := put(ctx, c, "https://"+host); err != nil {
				t.Fatal(err)
			}
		}
		if got := Overdue(host, UsuallyOverdue); got != 3*time.Second {
			t.Errorf("after answers that took 2s, a request is overdue after %v, want 3s", got)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		c, host := slowServer(t, certificates, 4*time.Second)
		if _, _, err := put(Watch(t.Context()), c, "https://"+host); err != nil {
			t.Fatal(err)
		}
		if got := Overdue(host, UsuallyOverdue); got != UsuallyOverdue {
			t.Errorf("after a watch, a request is overdue after %v, want %v", got, UsuallyOverdue)
		}
	})
}
