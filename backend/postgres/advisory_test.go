//go:build testall

package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// BenchmarkHandOver measures the time from one holder to the next. It must hardly grow with the length of the
// queue. Compare it with that of files in the same run, since it depends on the machine.
func BenchmarkHandOver(b *testing.B) {
	server := postgrestest.Start(b)
	dir := b.TempDir()
	services := map[string]func() backend.Backend{
		"files":      func() backend.Backend { return file.New(file.Options{Dir: dir}) },
		"PostgreSQL": func() backend.Backend { return open(b, server.URL("d"), "dlock") },
	}
	for name, dial := range services {
		for _, waiters := range []int{10, 100, 300} {
			b.Run(fmt.Sprintf("%s/%d waiters", name, waiters), func(b *testing.B) { handOver(b, dial, waiters) })
		}
	}
}

func handOver(b *testing.B, dial func() backend.Backend, waiters int) {
	ctx, cancel := context.WithCancel(b.Context())
	holds, joined := make(chan backend.Hold), make(chan struct{})
	first := dial()
	h := backendtest.MustAcquire(b, first, exclusive("j"))
	var all sync.WaitGroup
	for range waiters {
		all.Go(func() {
			client := dial()
			defer client.Close()
			req := exclusive("j")
			req.Waiting = func(backend.Wait) error { joined <- struct{}{}; return nil }
			for {
				next, err := client.Acquire(ctx, req)
				if err != nil {
					return
				}
				select {
				case holds <- next:
				case <-ctx.Done():
					_ = next.Release(context.WithoutCancel(ctx), nil)
				}
				req = exclusive("j") // joins again, so that the queue stays as long
			}
		})
	}
	for range waiters {
		<-joined
	}
	var took []time.Duration
	for b.Loop() {
		began := time.Now()
		backendtest.MustRelease(b, h)
		h = <-holds
		took = append(took, time.Since(began))
	}
	cancel()
	backendtest.MustRelease(b, h)
	all.Wait()
	_ = first.Close()
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Microseconds()), "µs/hand-over")
}

// TestVersionsAdvisory lets dlock and a script compete for the advisory lock hashtext(name).
func TestVersionsAdvisory(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	b := use(t, server.URL("d")+"?advisory=hashtext")
	const heldByUs = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND granted"

	h := backendtest.MustAcquire(t, b, exclusive("j"))
	if server.Number("SELECT pg_try_advisory_lock(hashtext('j'))::int") != 0 {
		t.Error("a script got the lock of dlock")
	}
	backendtest.MustRelease(t, h)
	if n := server.Number(heldByUs); n != 0 {
		t.Errorf("%d advisory locks are left", n)
	}

	script, err := use(t, server.URL("d")).connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer script.end()
	if _, err := script.query(t.Context(), "SELECT pg_advisory_lock(hashtext($1))", "j"); err != nil {
		t.Fatal(err)
	}
	busy := backendtest.MustBeBusy(t, b, exclusive("j"))
	if len(busy.Holders) != 1 || busy.Holders[0].Owner.Kind != backend.Foreign || busy.Holders[0].Owner.User != postgrestest.User {
		t.Errorf("holders %+v", busy.Holders)
	}
	waiter := backendtest.Wait(t, b, exclusive("j"))
	cancelled := backendtest.Wait(t, b, exclusive("j"))
	cancelled.Cancel(context.Canceled)
	if err := cancelled.Err(t); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
	if _, err := script.query(t.Context(), "SELECT pg_advisory_unlock_all()"); err != nil {
		t.Fatal(err)
	}
	h = waiter.Hold(t)

	server.Do("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'")
	if err := backendtest.Receive(t, backend.Lost(h), "the loss"); !errors.Is(err, backend.ErrLost) {
		t.Errorf("loss: %v", err)
	}
	if err := h.Release(t.Context(), nil); !errors.Is(err, backend.ErrLost) {
		t.Errorf("release after the loss: %v", err)
	}
}

func TestAdvisoryBehindPooler(t *testing.T) {
	server := postgrestest.Start(t)
	b := use(t, server.Bouncer(t).URL("d")+"?advisory=hashtext")
	if _, err := b.Acquire(t.Context(), exclusive("j")); !errors.Is(err, backend.ErrUnsupported) {
		t.Errorf("behind a pooler: %v", err)
	}
}
