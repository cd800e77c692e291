package mysql

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/renew"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// use returns the Backend for a URL, and closes it at the end of the test.
func use(t testing.TB, address string) *Backend {
	t.Helper()
	b := open(t, address, "dlock")
	t.Cleanup(func() { b.Close() })
	return b
}

// through returns the URL of a server behind another address.
func through(addr, options string) string {
	return "mysql://" + mysqltest.User + ":" + mysqltest.EscapedPassword + "@" + addr + "/d?" + options
}

// leaseOf returns a request for a lease of this length.
func leaseOf(name string, mode backend.Mode, ttl time.Duration) backend.Request {
	r := backendtest.Request(name, mode)
	r.TTL = ttl
	return r
}

// exclusive returns a request of a dlock run.
func exclusive(name string) backend.Request { return backendtest.Request(name, backendtest.Exclusive) }

// kept is a lock that is renewed, like that of a dlock run.
type kept struct {
	*renew.Keeper
	hold   backend.Hold
	failed atomic.Int32 // number of failed renewals
	last   atomic.Value // message of the last one
}

// keep takes a lock and renews it.
func keep(t *testing.T, b backend.Backend, req backend.Request) *kept {
	t.Helper()
	k := &kept{hold: backendtest.MustAcquire(t, b, req)}
	k.Keeper = renew.Keep(k.hold, k.hold.Grant().Lease, renew.Config{Grace: 5 * time.Second, Lost: backend.Lost(k.hold), OnError: func(err error) {
		if err != nil {
			k.last.Store(err.Error())
			k.failed.Add(1)
		}
	}})
	t.Cleanup(func() { k.Stop() })
	return k
}

// fails waits until a renewal fails.
func (k *kept) fails(t *testing.T) {
	t.Helper()
	backendtest.Eventually(t, "a renewal fails", func() bool {
		k.isKept(t)
		return k.failed.Load() > 0
	})
}

// renews waits for a renewal that starts now or later.
func (k *kept) renews(t *testing.T) {
	t.Helper()
	now := boottime.Now()
	backendtest.Eventually(t, "a renewal", func() bool {
		k.isKept(t)
		return k.Lease().Sent > now
	})
}

func (k *kept) isKept(t *testing.T) {
	t.Helper()
	select {
	case loss := <-k.Lost():
		t.Fatalf("lost: %v", loss.Err)
	default:
	}
}

// loss waits until the lock is lost.
func (k *kept) loss(t *testing.T) renew.Loss {
	t.Helper()
	return backendtest.Receive(t, k.Lost(), "the loss")
}

// release releases the lock.
func (k *kept) release(t *testing.T) {
	t.Helper()
	k.Stop()
	k.isKept(t)
	backendtest.MustRelease(t, k.hold)
}

// holderOf returns the ID of the connection that has the alive lock of a token.
func holderOf(c *mysqltest.Conn, token string) string {
	return c.One("SELECT IS_USED_LOCK('" + aliveLock(token) + "')")
}

// meter is a relay that counts round trips: requests that follow an answer of the server.
type meter struct {
	flights  atomic.Int64
	listener net.Listener
	// patch may change the first packet of the server.
	patch func(greeting []byte)
}

func newMeter(t testing.TB, upstream string) *meter {
	t.Helper()
	return newPatchingMeter(t, upstream, nil)
}

// newPatchingMeter starts a meter with a patch.
func newPatchingMeter(t testing.TB, upstream string, patch func(greeting []byte)) *meter {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	m := &meter{listener: l, patch: patch}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", upstream)
			if err != nil {
				client.Close()
				continue
			}
			m.pass(client, server)
		}
	}()
	return m
}

func (m *meter) addr() string { return m.listener.Addr().String() }

func (m *meter) pass(client, server net.Conn) {
	var mu sync.Mutex
	heard := false
	relay := func(from, to net.Conn, see func([]byte)) {
		buf := make([]byte, 64<<10)
		for {
			n, err := from.Read(buf)
			see(buf[:n])
			if _, writeErr := to.Write(buf[:n]); err != nil || writeErr != nil {
				from.Close()
				to.Close()
				return
			}
		}
	}
	go relay(client, server, func(b []byte) {
		mu.Lock()
		defer mu.Unlock()
		if heard && len(b) > 0 && !bytes.Equal(b, quit) {
			m.flights.Add(1)
		}
		heard = heard && len(b) == 0
	})
	first := true
	go relay(server, client, func(b []byte) {
		mu.Lock()
		defer mu.Unlock()
		if first && m.patch != nil {
			m.patch(b)
		}
		first, heard = false, true
	})
}

// quit is the packet that ends a connection. It has no answer.
var quit = []byte{1, 0, 0, 0, 1}

// crash closes the connection of a hold, as the end of its process does.
func crash(h backend.Hold) {
	switch h := h.(type) {
	case *hold:
		h.mu.Lock()
		if h.s != nil {
			h.s.net.Close()
		}
		h.mu.Unlock()
		<-h.b.marks.unmark(h.holder.Token)
	case *transaction:
		h.stop()
		h.s.net.Close()
	}
}
