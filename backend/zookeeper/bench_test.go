//go:build testall

package zookeeper_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/zktest"
)

// newCrowd takes a lock and lets n clients wait for it in this mode.
func newCrowd(t testing.TB, server *zktest.Server, n int, mode backend.Mode, hold time.Duration) (*backendtest.Crowd, backend.Hold) {
	t.Helper()
	address := server.URL() + "/x"
	return backendtest.NewCrowd(t, func() backend.Backend { return open(t, address, "") }, backendtest.Request("j", mode), n, hold)
}

// BenchmarkHandOver passes a lock from waiter to waiter. Each keeps it for 10 ms. It reports the requests
// and the time per hand-over, and the whole time as a multiple of the ideal time.
func BenchmarkHandOver(b *testing.B) {
	const hold = 10 * time.Millisecond
	for _, n := range []int{1, 10, 100, 1000} {
		b.Run(fmt.Sprint("waiters=", n), func(b *testing.B) {
			for range b.N {
				server := zktest.Start(b)
				c, h := newCrowd(b, server, n, backendtest.Exclusive, hold)
				before := server.Received()
				c.Measure(b, h)
				b.ReportMetric(float64(server.Received()-before)/float64(n), "requests/handover")
			}
		})
	}
}

// TestHandOverCostsTheSameForAnyNumberOfWaiters counts the requests per hand-over.
func TestHandOverCostsTheSameForAnyNumberOfWaiters(t *testing.T) {
	for _, tt := range []struct {
		mode  backend.Mode
		limit float64 // with some pings
	}{{backendtest.Exclusive, 8}, {backendtest.Shared, 20}} {
		for _, n := range []int{5, 50} {
			server := zktest.Start(t)
			c, h := newCrowd(t, server, n, tt.mode, 0)
			before := server.Received()
			c.Drain(t, h)
			each := float64(server.Received()-before) / float64(n)
			t.Logf("%d waiters, %v: %.2f requests per hand-over", n, tt.mode, each)
			if each > tt.limit {
				t.Errorf("%d waiters, %v: %.2f requests per hand-over, want at most %v", n, tt.mode, each, tt.limit)
			}
		}
	}
}

// BenchmarkUncontended takes and releases a free lock.
func BenchmarkUncontended(b *testing.B) {
	server := zktest.Start(b)
	client := dial(b, server.URL()+"/x")
	for b.Loop() {
		h, err := client.Acquire(b.Context(), exclusive(30*time.Second))
		if err != nil {
			b.Fatal(err)
		}
		if err := h.Release(b.Context(), nil); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkCommands compares hand-overs between 20 processes with those of flock(1).
func BenchmarkCommands(b *testing.B) {
	dir := b.TempDir()
	dlock := filepath.Join(dir, "dlock")
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", dlock, "../..")
	if out, err := build.CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	server := zktest.Start(b)
	for what, argv := range map[string][]string{
		"dlock": {dlock, "-b", server.URL() + "/x", "run", "-q", "j", "--", "true"},
		"flock": {"flock", filepath.Join(dir, "lock"), "true"},
	} {
		b.Run(what, func(b *testing.B) {
			const waiters = 20
			for range b.N {
				gate := exec.Command(argv[0], append(slices.Clone(argv[1:len(argv)-1]), "sh", "-c", "sleep 2")...)
				if err := gate.Start(); err != nil {
					b.Fatal(err)
				}
				time.Sleep(300 * time.Millisecond)
				var all sync.WaitGroup
				for range waiters {
					all.Go(func() {
						if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
							b.Errorf("%v\n%s", err, out)
						}
					})
				}
				if err := gate.Wait(); err != nil {
					b.Fatal(err)
				}
				begun := time.Now()
				all.Wait()
				b.ReportMetric(float64(time.Since(begun).Microseconds())/1000/waiters, "ms/handover")
			}
		})
	}
}
