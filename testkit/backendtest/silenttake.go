package backendtest

import (
	"bytes"
	"context"
	"encoding/base64"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/testkit/integration"
)

// RunSilentTake tests that a connection to addr which falls silent while it takes a lock leaves no lock behind.
// open returns a new client for an address.
func RunSilentTake(t *testing.T, addr string, open func(addr string) backend.Backend) {
	MustRelease(t, MustAcquire(t, open(addr), markedRequest("first"))) // loads scripts, creates tables

	t.Run("a withdrawal outlasts a second silent connection", func(t *testing.T) {
		p, req := newSilentProxy(t, addr), markedRequest("withdrawn")
		scope := cleanup.Scope{Group: new(cleanup.Group), Outage: time.Minute, Request: req}
		ctx, cancel := context.WithCancel(cleanup.With(t.Context(), scope))
		defer cancel()
		go func() {
			<-p.caught
			p.release()
			<-p.arrived
			p.losesNext.Store(true)
			cancel()
		}()
		if h, err := open(p.addr).Acquire(ctx, req); err == nil { // on a stalled machine, a second try can come first
			MustRelease(t, h)
		}
		p.deliver(t)
		if left := scope.Group.Wait(t.Context()); len(left) > 0 {
			t.Errorf("the withdrawal has failed")
		}
		expectFree(t, open(addr), req.Name)
	})

	if !integration.Full() {
		return // some services stop a late take with a single markedRequest, which a stalled machine can lose
	}
	t.Run("a late take finds the lock released", func(t *testing.T) {
		p, req := newSilentProxy(t, addr), markedRequest("late")
		MustAcquire(t, open(p.addr), req)
		releaser := open(addr)
		h, err := releaser.Attach(t.Context(), req.Name, req.Token, 0)
		if err != nil {
			t.Fatal(err)
		}
		MustRelease(t, h)
		releaser.Close()
		p.deliver(t)
		expectFree(t, open(addr), req.Name)
	})
}

// marker identifies the markedRequest that stores a holder. Repeated, it survives base64 at any offset.
const marker = "zzzzzz"

func markedRequest(name string) backend.Request {
	req := Detached(Request(name, Exclusive), 5*time.Minute)
	req.Owner.Reason = strings.Repeat(marker, 2)
	return req
}

func isTake(data []byte) bool {
	return bytes.Contains(data, []byte(marker)) || bytes.Contains(data, base64.StdEncoding.AppendEncode(nil, []byte(marker)))
}

func expectFree(t *testing.T, b backend.Backend, name string) {
	t.Helper()
	if st := InspectOne(t, b, name); len(st.Holders) > 0 {
		t.Errorf("the lock is held: %+v", st.Holders)
	}
}

// silentProxy keeps back the first take, and drops all further replies on its connection. Other connections work.
type silentProxy struct {
	addr      string
	caught    chan struct{} // closed when it has the take
	released  context.Context
	release   func()        // passes the take on
	arrived   chan struct{} // closed when the server has answered the take, or has closed its connection
	struck    atomic.Bool
	losesNext atomic.Bool // the connection of the next markedRequest falls silent too
}

func newSilentProxy(t *testing.T, upstream string) *silentProxy {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	p := &silentProxy{addr: l.Addr().String(), caught: make(chan struct{}), arrived: make(chan struct{})}
	p.released, p.release = context.WithCancel(t.Context())
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go p.serve(client, upstream)
		}
	}()
	return p
}

func (p *silentProxy) deliver(t *testing.T) {
	t.Helper()
	p.release()
	Receive(t, p.arrived, "the arrival of the take")
}

func (p *silentProxy) serve(client net.Conn, upstream string) {
	defer client.Close()
	server, err := net.Dial("tcp", upstream)
	if err != nil {
		return
	}
	defer server.Close()
	var silent atomic.Bool
	replied := make(chan struct{})
	go func() {
		defer close(replied)
		for buf := make([]byte, 1<<16); ; {
			n, err := server.Read(buf)
			if silent.Load() {
				return
			}
			_, _ = client.Write(buf[:n])
			if err != nil {
				client.Close()
				return
			}
		}
	}()
	for buf := make([]byte, 1<<16); !silent.Load(); {
		n, err := client.Read(buf)
		switch {
		case err != nil:
			return
		case isTake(buf[:n]) && !p.struck.Swap(true):
			silent.Store(true)
			close(p.caught)
			<-p.released.Done()
			_, _ = server.Write(buf[:n])
			<-replied
			close(p.arrived)
		case p.losesNext.Swap(false):
			silent.Store(true)
		default:
			_, _ = server.Write(buf[:n])
		}
	}
	_, _ = io.Copy(io.Discard, client)
}
