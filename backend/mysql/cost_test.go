//go:build testall

package mysql

import (
	"fmt"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// TestFlights counts the round trips for a free lock on an open connection. The first request for a
// new name also checks the table.
func TestFlights(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	for _, tt := range []struct {
		options       string
		mode          backend.Mode
		take, release int64
	}{
		{"mode=table", backendtest.Exclusive, 1, 1},
		{"mode=table", backendtest.Shared, 3, 3},
		{"mode=pessimistic", backendtest.Exclusive, 2, 2},
	} {
		t.Run(fmt.Sprint(tt.options, " ", tt.mode), func(t *testing.T) {
			m := newMeter(t, server.Addr())
			b := use(t, through(m.addr(), tt.options))
			request := func() backend.Request { return backendtest.Request("j", tt.mode) }
			backendtest.MustRelease(t, backendtest.MustAcquire(t, b, request())) // opens the connection
			before := m.flights.Load()
			h := backendtest.MustAcquire(t, b, request())
			took := m.flights.Load() - before
			before = m.flights.Load()
			backendtest.MustRelease(t, h)
			if released := m.flights.Load() - before; took != tt.take || released != tt.release {
				t.Errorf("take %d, release %d flights, want %d and %d", took, released, tt.take, tt.release)
			}
		})
	}
}

// newCrowd takes a lock and lets n clients wait for it.
func newCrowd(t testing.TB, address string, n int, hold time.Duration) (*backendtest.Crowd, backend.Hold) {
	t.Helper()
	req := exclusive("j")
	req.TTL = time.Hour // so that waiters do not check their connections
	c, h := backendtest.NewCrowd(t, func() backend.Backend { return open(t, address, "dlock") }, req, n, hold)
	watcher := use(t, address)
	backendtest.Eventually(t, "all wait on the server", func() bool { return watcher.standing(t, "j") == n })
	return c, h
}

// TestStatementsPerHandOver checks that their number does not depend on the number of waiters.
func TestStatementsPerHandOver(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		options string
		most    int // statements for one hand-over, with some that are repeated
	}{{"mode=table", 3}, {"mode=pessimistic", 12}} {
		t.Run(tt.options, func(t *testing.T) {
			server := mysqltest.Start(t)
			for _, n := range []int{1, 10, 100} {
				conn := server.Conn("d")
				questions := func() int {
					return conn.Number("SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'QUESTIONS'")
				}
				c, h := newCrowd(t, server.URL("d")+"?"+tt.options, n, 0)
				before := questions()
				c.Drain(t, h)
				// One statement is ours. The last release is not a hand-over, but the first one is.
				if sent := questions() - before - 1; sent > tt.most*(n+1) {
					t.Errorf("%d waiters: %d statements, want at most %d for each of %d holders", n, sent, tt.most, n+1)
				} else {
					t.Logf("%d waiters: %.2f statements for each hand-over", n, float64(sent)/float64(n))
				}
			}
		})
	}
}

// BenchmarkHandOver lets a queue of waiters hold the lock for 10 ms each. It reports how long a
// hand-over takes, and the time for the whole queue compared with the ideal time.
func BenchmarkHandOver(b *testing.B) {
	const stay = 10 * time.Millisecond
	for _, options := range []string{"mode=table", "mode=pessimistic"} {
		for _, n := range []int{1, 10, 100} {
			b.Run(fmt.Sprint(options, "/waiters=", n), func(b *testing.B) {
				for range b.N {
					server := mysqltest.Start(b)
					c, h := newCrowd(b, server.URL("d")+"?"+options, n, stay)
					c.Measure(b, h)
				}
			})
		}
	}
}

// BenchmarkUncontended takes and releases a free lock.
func BenchmarkUncontended(b *testing.B) {
	server := mysqltest.Start(b)
	for _, options := range modes {
		b.Run(options, func(b *testing.B) {
			client := use(b, server.URL("d")+"?"+options)
			for b.Loop() {
				backendtest.MustRelease(b, backendtest.MustAcquire(b, client, exclusive("j")))
			}
		})
	}
}
