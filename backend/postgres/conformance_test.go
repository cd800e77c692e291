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
	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/postgrestest"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/backend/internal/testhelp/fullrun"
)

// open opens the service of a URL.
func open(t testing.TB, address, namespace string) *Backend {
	t.Helper()
	opts, err := ParseURL(address)
	if err != nil {
		t.Fatal(err)
	}
	opts.Namespace = namespace
	return New(opts)
}

// use opens a service until the test ends.
func use(t testing.TB, address string) *Backend {
	t.Helper()
	b := open(t, address, "dlock")
	t.Cleanup(func() { b.Close() })
	return b
}

// do runs statements in the database of a URL.
func do(t testing.TB, address, statements string) {
	t.Helper()
	if err := use(t, address).with(t.Context(), func(ctx context.Context, s *session) error { return s.exec(ctx, statements) }); err != nil {
		t.Errorf("%s: %v", statements, err)
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	t.Run("direct", func(t *testing.T) {
		server := postgrestest.Start(t)
		conformance(t, server, server.URL)
	})
	if fullrun.Active() {
		t.Run("PgBouncer", func(t *testing.T) {
			server := postgrestest.Start(t)
			conformance(t, server, server.Bouncer(t).URL)
		})
	}
}

func conformance(t *testing.T, server *postgrestest.Server, url func(database string) string) {
	databases := 0
	backendtest.Run(t, "dlock", func(t *testing.T) backendtest.Service {
		databases++
		name := fmt.Sprint("db", databases)
		server.Database(name)
		return backendtest.Service{
			Dial: func(namespace string) backend.Backend { return open(t, url(name), namespace) },
			DialVia: func(via func(string) string) backend.Backend {
				return open(t, postgrestest.URL(via(server.Addr()), name), "dlock")
			},
			Wipe: func() { do(t, server.URL(name), "DROP TABLE dlock_lock") },
			Newer: func(lock string) {
				do(t, server.URL(name), `UPDATE dlock_lock SET record = record::jsonb || '{"version": 99}', version = 'later' WHERE name = '`+lock+"'")
			},
		}
	})
}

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
	if _, err := script.one(t.Context(), "SELECT pg_advisory_lock(hashtext($1))", "j"); err != nil {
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
	if _, err := script.one(t.Context(), "SELECT pg_advisory_unlock_all()"); err != nil {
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
