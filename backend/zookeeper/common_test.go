//go:build testall

package zookeeper_test

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/zookeeper"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/zktest"
)

func writeRecord(t *testing.T, b *zookeeper.Backend, text string) {
	t.Helper()
	old, err := b.LoadPeriod(t.Context(), "j")
	if err != nil {
		t.Fatal(err)
	}
	if swapped, err := b.SwapPeriod(t.Context(), "j", old, []byte(text), 0); !swapped {
		t.Fatalf("the record is not written: %v", err)
	}
}

// countRequests returns the number of requests so far for which is reports true.
func countRequests(r *relay.Relay, is func([]byte) bool) *atomic.Int64 {
	n := new(atomic.Int64)
	r.Intercept(func(q relay.Request) {
		if is(q.Data) {
			n.Add(1)
		}
	})
	return n
}

func TestShortRequests(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t, "maxSessionTimeout=3600000")

	t.Run("records share one session, which gives way to that of a lock", func(t *testing.T) {
		r := relay.New(t, server.Addr())
		var closed atomic.Int64
		opened := countRequests(r, func(q []byte) bool {
			if bytes.HasSuffix(q, []byte("\xff\xff\xff\xf5")) { // the type of the request that closes a session
				closed.Add(1)
			}
			// Probes, which a starved server causes, ask for no timeout.
			return bytes.HasPrefix(q, []byte("\x00\x00\x00\x2c\x00\x00\x00\x00")) && !bytes.Equal(q[16:20], make([]byte, 4))
		})
		b := dial(t, "zk://"+r.Addr()+"/records")
		backendtest.Eventually(t, "a session", func() bool { _, err := b.LoadPeriod(t.Context(), "j"); return err == nil })
		writeRecord(t, b, `{"n":1}`)
		writeRecord(t, b, `{"n":2}`)
		h := backendtest.MustAcquire(t, b, exclusive(time.Hour))
		writeRecord(t, b, `{"n":3}`)
		if n := opened.Load(); n != 2 {
			t.Errorf("%d sessions, want one for the records and one for the lock", n)
		}
		backendtest.Eventually(t, "the first session is closed", func() bool { return closed.Load() > 0 })
		backendtest.MustRelease(t, h)
	})

	attach := func(t *testing.T, b *zookeeper.Backend, token string) backend.Hold {
		t.Helper()
		h, err := b.Attach(t.Context(), "j", token, 0)
		if err != nil {
			t.Fatal(err)
		}
		return h
	}

	t.Run("a token needs the server's time only once", func(t *testing.T) {
		req := backendtest.Detached(exclusive(time.Hour), time.Hour)
		token := backendtest.MustAcquire(t, dial(t, server.URL()+"/token"), req).Grant().Token
		r := relay.New(t, server.Addr())
		asked := countRequests(r, func(q []byte) bool { return bytes.Contains(q, []byte("_clock%")) })
		h := attach(t, dial(t, "zk://"+r.Addr()+"/token"), token)
		for range 2 {
			if _, err := h.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		backendtest.MustRelease(t, h)
		if n := asked.Load(); n != 1 {
			t.Errorf("asked for the time %d times", n)
		}
	})

	t.Run("a token notices what others have done since", func(t *testing.T) {
		b := dial(t, server.URL()+"/others")
		token := backendtest.MustAcquire(t, b, backendtest.Detached(exclusive(time.Hour), time.Hour)).Grant().Token
		renewing, releasing, late := attach(t, b, token), attach(t, b, token), attach(t, b, token)
		longer, err := b.Attach(t.Context(), "j", token, 5*time.Hour)
		if err == nil {
			_, err = longer.Renew(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		if lease, err := renewing.Renew(t.Context()); err != nil || lease.TTL < 4*time.Hour {
			t.Errorf("%v are left of five hours: %v", lease.TTL, err)
		}
		backendtest.MustRelease(t, releasing)
		if _, err := late.Renew(t.Context()); !errors.Is(err, backend.ErrLost) {
			t.Errorf("renewal after the release: %v", err)
		}
	})
}
