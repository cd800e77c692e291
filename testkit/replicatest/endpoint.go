// Package replicatest starts pairs of database servers for tests, and an address that follows their switchovers.
package replicatest

import (
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/testkit/daemon"
)

// Endpoint is a stable address, like a DNS name. New connections go to the server that it names now, and open ones stay
// where they are.
type Endpoint struct {
	listener net.Listener

	mu         sync.Mutex
	target     string       // empty while the host is silent
	silent     *atomic.Bool // of the connections since the last Silence
	conns      []net.Conn
	open, peak int // connections to servers
}

// NewEndpoint starts an endpoint for the server at addr. It ends with the test.
func NewEndpoint(t testing.TB, addr string) *Endpoint {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(daemon.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	e := &Endpoint{listener: l, target: addr, silent: new(atomic.Bool)}
	t.Cleanup(e.close)
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go e.serve(client)
		}
	}()
	return e
}

// Addr returns host:port, for clients.
func (e *Endpoint) Addr() string { return e.listener.Addr().String() }

// Route sends new connections to addr.
func (e *Endpoint) Route(addr string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.target = addr
}

// Silence imitates a host that vanishes. Open connections never get an answer again, nor do those that come before the
// next Route.
func (e *Endpoint) Silence() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.silent.Store(true)
	e.target, e.silent = "", new(atomic.Bool)
}

func (e *Endpoint) serve(client net.Conn) {
	e.mu.Lock()
	target, silent := e.target, e.silent
	e.conns = append(e.conns, client)
	e.mu.Unlock()
	if target == "" {
		return
	}
	server, err := net.Dial("tcp", target)
	if err != nil {
		client.Close()
		return
	}
	e.mu.Lock()
	e.conns = append(e.conns, server)
	e.open++
	e.peak = max(e.peak, e.open)
	e.mu.Unlock()
	go transfer(server, client, silent)
	transfer(client, server, silent)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.open--
}

// Peak returns the most connections that were open at the same time.
func (e *Endpoint) Peak() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.peak
}

// transfer passes on data and the end of the connection, until the host is silent.
func transfer(to, from net.Conn, silent *atomic.Bool) {
	_, _ = io.Copy(unlessSilent{to, silent}, from) // an error ends the connection too
	if !silent.Load() {
		to.Close()
	}
}

type unlessSilent struct {
	to     io.Writer
	silent *atomic.Bool
}

func (w unlessSilent) Write(data []byte) (int, error) {
	if w.silent.Load() {
		return len(data), nil
	}
	return w.to.Write(data)
}

func (e *Endpoint) close() {
	e.listener.Close()
	e.Cut()
}

// Cut closes all connections, also the silent ones.
func (e *Endpoint) Cut() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.conns {
		c.Close()
	}
	e.conns = nil
}
