//go:build testall

package consul_test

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
	"github.com/dlock/dlock/testkit/consultest"
)

// newCrowd takes a lock and lets n clients wait for it.
func newCrowd(t testing.TB, url string, n int, hold time.Duration) (*backendtest.Crowd, backend.Hold) {
	t.Helper()
	return backendtest.NewCrowd(t, func() backend.Backend { return open(t, url, "") }, backendtest.Request("j", backendtest.Exclusive), n, hold)
}

// BenchmarkHandOver measures hand-overs between waiters that hold the lock for 10 ms each. It also
// reports the time for the whole queue, as a multiple of the time without any delay.
func BenchmarkHandOver(b *testing.B) {
	const hold = 10 * time.Millisecond
	for _, n := range []int{1, 10, 100} {
		b.Run(fmt.Sprint("waiters=", n), func(b *testing.B) {
			for range b.N {
				c, h := newCrowd(b, consultest.Start(b).URL()+"/x", n, hold)
				c.Measure(b, h)
			}
		})
	}
}

// TestHandOverCostsTheSameForAnyNumberOfWaiters counts requests: two release the lock, and one takes
// it. The waiter sends two blocking queries, since the key before its own changes when the holder
// takes the lock.
func TestHandOverCostsTheSameForAnyNumberOfWaiters(t *testing.T) {
	const limit = 6
	server := consultest.Start(t)
	for _, n := range []int{5, 50} {
		counter := consultest.Count(t, server)
		c, h := newCrowd(t, fmt.Sprintf("%s/%d", counter.URL, n), n, 0)
		before := counter.Requests()
		c.Drain(t, h)
		each := float64(counter.Requests()-before) / float64(n)
		t.Logf("%d waiters: %.2f requests per hand-over", n, each)
		if each > limit {
			t.Errorf("%d waiters: %.2f requests per hand-over, want at most %d", n, each, limit)
		}
	}
}

// TestConnectionsPerWaiter checks that Consul's default limit of 200 connections allows 180 waiters.
func TestConnectionsPerWaiter(t *testing.T) {
	server := consultest.Start(t, "limits { http_max_conns_per_client = 200 }")
	c, h := newCrowd(t, server.URL()+"/x", 180, 0)
	c.Drain(t, h)
}

// BenchmarkUncontended takes and releases a lock for which nobody waits.
func BenchmarkUncontended(b *testing.B) {
	client := open(b, consultest.Start(b).URL(), "x")
	for b.Loop() {
		h, err := client.Acquire(b.Context(), backendtest.Request("j", backendtest.Exclusive))
		if err != nil {
			b.Fatal(err)
		}
		if err := h.Release(b.Context(), nil); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkCommands compares dlock with `consul lock`: one run of true, and hand-overs
// between processes.
func BenchmarkCommands(b *testing.B) {
	dlock := filepath.Join(b.TempDir(), "dlock")
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", dlock, "../..")
	if out, err := build.CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	server := consultest.Start(b)
	for what, argv := range map[string][]string{
		"dlock":  {dlock, "-b", server.URL() + "/x", "run", "-q", "j", "--"},
		"consul": {consultest.Program(b), "lock", "-shell=false", "-http-addr=" + server.Addr(), "x/j"},
	} {
		run := func(args ...string) *exec.Cmd {
			return exec.Command(argv[0], append(slices.Clone(argv[1:]), args...)...)
		}
		b.Run(what+"/alone", func(b *testing.B) {
			for b.Loop() {
				if out, err := run("true").CombinedOutput(); err != nil {
					b.Fatalf("%v\n%s", err, out)
				}
			}
		})
		b.Run(what+"/queue", func(b *testing.B) {
			const waiters = 10
			for range b.N {
				first := run("sleep", "4")
				if err := first.Start(); err != nil {
					b.Fatal(err)
				}
				time.Sleep(time.Second)
				var all sync.WaitGroup
				for range waiters {
					all.Go(func() {
						if out, err := run("true").CombinedOutput(); err != nil {
							b.Errorf("%v\n%s", err, out)
						}
					})
				}
				if err := first.Wait(); err != nil {
					b.Fatal(err)
				}
				began := time.Now()
				all.Wait()
				b.ReportMetric(float64(time.Since(began).Microseconds())/1000/waiters, "ms/handover")
			}
		})
	}
}

// TestRequestsAreCounted checks the number of writes for one lock: create a session, mark the lock,
// take it, release it, and end the session.
func TestRequestsAreCounted(t *testing.T) {
	t.Parallel()
	b := open(t, consultest.Start(t).URL(), "")
	t.Cleanup(func() { b.Close() })
	count := func() uint64 {
		n, err := b.Requests(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	before := count()
	for range 10 {
		backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive)))
	}
	if wrote := count() - before; wrote < 50 || wrote > 60 { // the agent also writes
		t.Errorf("%d writes, want 5 for each lock", wrote)
	}
}
