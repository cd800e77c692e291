//go:build testall

package zookeeper

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/relay"
	"github.com/dlock/dlock/backend/backendtest/zktest"
	"github.com/dlock/dlock/internal/boottime"
)

// agingBackend is a Backend whose clock only moves when the test says so.
type agingBackend struct {
	*Backend
	t      *testing.T
	offset atomic.Int64
}

func openAging(t *testing.T, addr string) *agingBackend {
	opts, err := ParseURL("zk://" + addr + "/" + t.Name())
	if err != nil {
		t.Fatal(err)
	}
	b, start := &agingBackend{Backend: New(opts), t: t}, boottime.Now()
	b.clock = func() boottime.Instant { return start.Add(time.Duration(b.offset.Load())) }
	t.Cleanup(func() { b.Close() })
	return b
}

func (b *agingBackend) take() *hold {
	return backendtest.MustAcquire(b.t, b, backendtest.Request("j", backendtest.Exclusive)).(*hold)
}

// leaveIdle takes and releases a lock. It turns the clock back, so that the session stays idle for the rest of the test.
func (b *agingBackend) leaveIdle() *session {
	h := b.take()
	b.offset.Add(-int64(time.Hour))
	backendtest.MustRelease(b.t, h)
	return h.s
}

func (b *agingBackend) openSessions() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.sessions)
}

// The limit on idle sessions applies to the whole process, so this test doesn't run in parallel with others.
func TestIdleSessions(t *testing.T) {
	server := zktest.Start(t)

	t.Run("records and the next lock reuse the session", func(t *testing.T) {
		b := openAging(t, server.Addr())
		first := b.leaveIdle()
		if _, err := b.LoadPeriod(t.Context(), "j"); err != nil {
			t.Fatal(err)
		}
		h := b.take()
		if h.s != first || idle.close(b.owns) {
			t.Error("the first session was not handed over")
		}
		backendtest.MustRelease(t, h)
	})

	t.Run("an unused session ends", func(t *testing.T) {
		h := openAging(t, server.Addr()).take()
		backendtest.MustRelease(t, h)
		backendtest.Eventually(t, "the end of the session", h.s.hasEnded)
	})

	t.Run("a session is too old after a suspend", func(t *testing.T) {
		b := openAging(t, server.Addr())
		first := b.leaveIdle()
		b.offset.Store(int64(first.pace()))
		if b.leaveIdle() == first {
			t.Error("the session was reused")
		}
	})

	t.Run("another TTL replaces the session", func(t *testing.T) {
		b := openAging(t, server.Addr())
		first := b.leaveIdle()
		req := backendtest.Request("j", backendtest.Exclusive)
		req.TTL /= 2
		defer backendtest.MustRelease(t, backendtest.MustAcquire(t, b, req))
		backendtest.Eventually(t, "the end of the first session", first.hasEnded)
	})

	t.Run("a session that lost its connection is not reused", func(t *testing.T) {
		link := relay.New(t, server.Addr())
		b := openAging(t, link.Addr())
		first := b.leaveIdle()
		link.Cut()
		backendtest.Eventually(t, "the session is unfit", func() bool { return first.reusableFor() <= 0 })
	})

	t.Run("a failed release ends the session", func(t *testing.T) {
		link := relay.New(t, server.Addr())
		b := openAging(t, link.Addr())
		h := b.take()
		link.HoldRequests()
		defer link.Pass()
		over, cancel := context.WithCancel(t.Context())
		cancel()
		if err := h.Release(over, nil); err == nil || b.openSessions() > 0 {
			t.Errorf("%d sessions after a release with the error %v", b.openSessions(), err)
		}
	})

	t.Run("a process keeps few", func(t *testing.T) {
		idle.close(anySession)
		open := 0
		for range maxIdle + 1 {
			b := openAging(t, server.Addr())
			b.leaveIdle()
			open += b.openSessions()
		}
		if open != maxIdle {
			t.Errorf("%d idle sessions, want %d", open, maxIdle)
		}
	})

	t.Run("a failed dial closes them", func(t *testing.T) {
		first := openAging(t, server.Addr()).leaveIdle()
		link := relay.New(t, server.Addr())
		link.Refuse()
		go openAging(t, link.Addr()).Inspect(t.Context(), "j")
		backendtest.Eventually(t, "the end of the idle session", first.hasEnded)
	})

	t.Run("a refused connection closes them", func(t *testing.T) {
		server.Restart("maxClientCnxns=2")
		for range 3 {
			openAging(t, server.Addr()).leaveIdle()
		}
	})
}
