//go:build testall

package sqlcommon_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/mysql"
	"github.com/dlock/dlock/backend/postgres"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/replicatest"
)

func open(t *testing.T, url string) backend.Backend {
	t.Helper()
	open := postgres.Open
	if strings.HasPrefix(url, "mysql:") {
		open = mysql.Open
	}
	b, err := open(url, backend.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b
}

func exclusive(name string) backend.Request { return backendtest.Request(name, backendtest.Exclusive) }

// site is a server with an endpoint in front of it.
type site struct {
	*replicatest.Endpoint
	server      string // its address
	url, direct string
	do          func(statements ...string)
}

// eachSite runs a test on both services. With variants, it also runs it in the modes where a connection carries the lock.
func eachSite(t *testing.T, variants bool, test func(*testing.T, site)) {
	run := func(name, options string, start func(*testing.T) site) {
		t.Run(name+options, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			s.Endpoint = replicatest.NewEndpoint(t, s.server)
			s.direct += options
			s.url = strings.Replace(s.direct, s.server, s.Addr(), 1)
			test(t, s)
		})
	}
	startPostgres := func(t *testing.T) site {
		s := postgrestest.Start(t, "max_connections=60")
		return site{server: s.Addr(), direct: s.URL("d"), do: s.Do}
	}
	startMySQL := func(t *testing.T) site {
		s := mysqltest.Start(t, "--max-connections=60")
		return site{server: s.Addr(), direct: s.URL("d"), do: s.Do}
	}
	run("postgres", "", startPostgres)
	run("mysql", "", startMySQL)
	if variants {
		run("postgres", "?advisory=hashtext", startPostgres)
		run("mysql", "?mode=pessimistic", startMySQL)
	}
}

// fewConnections leave room on a server with 60, also for those that are being closed.
const fewConnections = 40

func (s site) mustHaveRoom(t *testing.T) {
	t.Helper()
	t.Logf("at most %d connections", s.Peak())
	if s.Peak() > fewConnections {
		t.Errorf("%d connections at the same time", s.Peak())
	}
}

func mustRenew(t *testing.T, h backend.Hold) {
	t.Helper()
	backendtest.Eventually(t, "a renewal", func() bool {
		_, err := h.Renew(t.Context())
		if err != nil && !backend.Retryable(err) {
			t.Fatal(err)
		}
		return err == nil
	})
}

// crowd returns full for make full, and otherwise a number that still exceeds the connections of a site.
func crowd(full int) int {
	if integration.Full() {
		return full
	}
	return 70
}

// lasting returns a request whose lease needs no renewal while a busy machine sets up a crowd.
func lasting(name string) backend.Request {
	req := exclusive(name)
	req.TTL = time.Hour
	return req
}

// TestManyLocks holds many locks, and renews and releases them at the same moment.
func TestManyLocks(t *testing.T) {
	t.Parallel()
	eachSite(t, true, func(t *testing.T, s site) {
		b, other := open(t, s.url), open(t, s.direct)
		var holds []backend.Hold
		for i := range crowd(300) {
			holds = append(holds, backendtest.MustAcquire(t, b, lasting(fmt.Sprint(i))))
			if _, err := holds[i].Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		backendtest.MustBeBusy(t, other, exclusive("69"))
		var all sync.WaitGroup
		for _, h := range holds {
			all.Go(func() {
				if _, err := h.Renew(t.Context()); err != nil && !errors.Is(err, backend.ErrNoAnswer) { // the machine may be too busy
					t.Errorf("renewal: %v", err)
				}
				if err := h.Release(t.Context(), nil); err != nil {
					t.Errorf("release: %v", err)
				}
			})
		}
		all.Wait()
		backendtest.MustRelease(t, backendtest.MustAcquire(t, other, backendtest.NoWait(exclusive("69"))))
		s.mustHaveRoom(t)
	})
}

// TestManyWaiters lets many goroutines wait for a lock that another host holds.
func TestManyWaiters(t *testing.T) {
	t.Parallel()
	eachSite(t, integration.Full(), func(t *testing.T, s site) { manyWaiters(t, s, 1) })
}

// TestManyWaitersForManyNames is TestManyWaiters with two waiters for each lock.
func TestManyWaitersForManyNames(t *testing.T) {
	t.Parallel()
	eachSite(t, false, func(t *testing.T, s site) { manyWaiters(t, s, crowd(200)/2) })
}

func manyWaiters(t *testing.T, s site, names int) {
	waiters := crowd(200)
	b, other := open(t, s.url), open(t, s.direct)
	var first []backend.Hold
	inside := make([]atomic.Int32, names)
	for i := range names {
		first = append(first, backendtest.MustAcquire(t, other, lasting(fmt.Sprint(i))))
		inside[i].Store(1)
	}
	own := backendtest.MustAcquire(t, b, lasting("own"))
	var all sync.WaitGroup
	var waiting atomic.Int32
	for i := range waiters {
		all.Go(func() {
			req := exclusive(fmt.Sprint(i % names))
			req.Waiting = func(backend.Wait) error { waiting.Add(1); return nil }
			h, err := b.Acquire(t.Context(), req)
			if err != nil {
				t.Errorf("acquire: %v", err)
				return
			}
			if inside[i%names].Add(1) != 1 {
				t.Error("two holders at the same time")
			}
			inside[i%names].Add(-1)
			if err := h.Release(t.Context(), nil); err != nil {
				t.Errorf("release: %v", err)
			}
		})
	}
	backendtest.Eventually(t, "all wait", func() bool { return int(waiting.Load()) >= waiters })
	mustRenew(t, own)
	backendtest.MustRelease(t, own)
	for i, h := range first {
		inside[i].Add(-1)
		backendtest.MustRelease(t, h)
	}
	all.Wait()
	s.mustHaveRoom(t)
}

// TestRenewalBesideOneThatHangs lets the host vanish while more renewals hang than may run at the same time.
func TestRenewalBesideOneThatHangs(t *testing.T) {
	t.Parallel()
	eachSite(t, false, func(t *testing.T, s site) {
		b := open(t, s.url)
		var holds []backend.Hold
		for i := range 20 {
			holds = append(holds, backendtest.MustAcquire(t, b, exclusive(fmt.Sprint(i))))
			mustRenew(t, holds[i])
		}
		waiter := backendtest.Wait(t, open(t, s.direct), exclusive("0"))
		s.Silence()
		ctx, cancel := context.WithCancel(t.Context())
		var hanging sync.WaitGroup
		var givenUp atomic.Int32
		for _, h := range holds {
			hanging.Go(func() {
				if _, err := h.Renew(ctx); backend.Retryable(err) {
					givenUp.Add(1)
				}
			})
		}
		backendtest.Eventually(t, "renewals make room", func() bool { return givenUp.Load() > 0 })
		s.Route(s.server)
		for _, h := range holds {
			mustRenew(t, h)
		}
		waiter.StillWaits(t)
		cancel()
		for _, h := range holds {
			backendtest.MustRelease(t, h)
		}
		hanging.Wait()
		backendtest.MustRelease(t, waiter.Hold(t))
	})
}

// TestSwitchover checks that a holder and its waiters follow the primary.
func TestSwitchover(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, url string, switchover func()) {
		b := open(t, url)
		h := backendtest.MustAcquire(t, b, exclusive("j"))
		mustRenew(t, h)
		backendtest.Finds(t, b, backendtest.Patience, backend.Warn, "failover", "a failover may lose a lock")
		first := backendtest.Wait(t, open(t, url), exclusive("j"))
		second := backendtest.Wait(t, open(t, url), backendtest.Request("j", backendtest.Shared))
		for range 2 {
			switchover()
			mustRenew(t, h)
			first.StillWaits(t)
		}
		backendtest.MustRelease(t, h)
		var both sync.WaitGroup // they may have changed places
		both.Go(func() { backendtest.MustRelease(t, first.Hold(t)) })
		backendtest.MustRelease(t, second.Hold(t))
		both.Wait()
	}
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		pair := replicatest.StartPostgres(t)
		test(t, pair.URL(), pair.Switchover)
	})
	t.Run("mysql", func(t *testing.T) {
		t.Parallel()
		pair := replicatest.StartMariaDB(t)
		test(t, pair.URL(), pair.Switchover)
	})
}

// TestReplicaCannotSayLost leads a holder to a read-only server that has never seen its lock.
func TestReplicaCannotSayLost(t *testing.T) {
	t.Parallel()
	eachSite(t, false, func(t *testing.T, s site) {
		var replica string
		if strings.HasPrefix(s.url, "mysql:") {
			replica = mysqltest.Start(t, "--read-only").Addr()
		} else {
			replica = postgrestest.Start(t, "default_transaction_read_only=on").Addr()
		}
		b := open(t, s.url)
		h := backendtest.MustAcquire(t, b, exclusive("j"))
		detached := backendtest.MustAcquire(t, b, backendtest.Detached(exclusive("k"), backendtest.Patience))
		s.Route(replica)
		s.Cut()
		refused := func(_ any, err error) bool {
			if !backend.Retryable(err) {
				t.Fatalf("the answer of a replica counts: %v", err)
			}
			return strings.Contains(err.Error(), "read-only")
		}
		backendtest.Eventually(t, "a refusal", func() bool { return refused(h.Renew(t.Context())) })
		refused(b.Attach(t.Context(), "k", detached.Grant().Token, 0))
		refused(b.(backend.PeriodStore).LoadPeriod(t.Context(), "j"))
		if _, err := b.Inspect(t.Context(), "j"); err != nil {
			t.Errorf("inspect: %v", err)
		}
		s.Route(s.server)
		mustRenew(t, h)
		backendtest.MustRelease(t, h)
	})
}

func TestLossNamesServerAndCause(t *testing.T) {
	t.Parallel()
	eachSite(t, false, func(t *testing.T, s site) {
		b := open(t, s.url)
		lost := func(h backend.Hold, cause string) {
			t.Helper()
			_, err := h.Renew(t.Context())
			if !errors.Is(err, backend.ErrLost) || !strings.Contains(err.Error(), s.Addr()) || !strings.Contains(err.Error(), cause) {
				t.Errorf("%v, want %q", err, cause)
			}
		}
		h := backendtest.MustAcquire(t, b, backendtest.Detached(exclusive("j"), backendtest.Patience))
		if _, err := b.Revoke(t.Context(), "j", h.Grant().Token, true); err != nil {
			t.Fatal(err)
		}
		lost(h, "somebody has released")
		next := backendtest.MustAcquire(t, b, exclusive("j"))
		lost(h, "another holder")
		s.do("DELETE FROM dlock_lock")
		lost(next, "is gone")
	})
}
