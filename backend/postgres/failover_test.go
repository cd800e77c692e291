//go:build testall

package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/replicatest"
)

// TestFormerPrimaryBootsAgain names both servers, and both accept writes.
func TestFormerPrimaryBootsAgain(t *testing.T) {
	t.Parallel()
	former := postgrestest.Start(t)
	former.Do("CREATE ROLE job LOGIN PASSWORD 'job'", "GRANT CREATE ON SCHEMA public TO job") // the timeline needs no rights
	promoted := former.Standby()
	both := "postgres://job:job@" + former.Addr() + "," + promoted.Addr() + "/d"
	backendtest.Finds(t, use(t, both), time.Minute, backend.OK, "primary", "no two")
	backendtest.Finds(t, use(t, both), time.Minute, backend.Warn, "failover", "asynchronous standbys (1)")
	former.Kill()
	promoted.Do("SELECT pg_promote()")
	b := use(t, both)
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	former.Restart()

	backendtest.MustBeBusy(t, use(t, both), exclusive("j"))
	b.doubt(boottime.Now())
	if _, err := h.Renew(t.Context()); err != nil {
		t.Errorf("renewal over a new connection: %v", err)
	}
	backendtest.Finds(t, use(t, both), time.Minute, backend.Fail, "primary", promoted.Addr()+" (timeline 2)")

	promoted.Kill()
	backendtest.Eventually(t, "the holder refuses to go back", func() bool {
		_, err := h.Renew(t.Context())
		if !backend.Retryable(err) {
			t.Fatalf("renewal on the former primary: %v", err)
		}
		return strings.Contains(err.Error(), "former primary")
	})
	promoted.Restart()
	backendtest.MustRelease(t, h)
}

func TestVersionsHolderFollowsThePrimary(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.Standby()
	both := postgrestest.URL(standby.Addr()+","+primary.Addr(), "d")
	h := backendtest.MustAcquire(t, use(t, both), exclusive("j"))
	written := primary.Number("SELECT (pg_current_wal_lsn() - '0/0')::bigint")
	backendtest.Eventually(t, "the standby has the lock", func() bool {
		return standby.Number("SELECT (pg_last_wal_replay_lsn() - '0/0')::bigint") >= written
	})
	primary.Kill()
	// This is what "pg_ctl promote" does. PostgreSQL 10 lacks pg_promote.
	if err := os.WriteFile(filepath.Join(standby.Dir, "data", "promote"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(standby.PID(), syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	backendtest.Eventually(t, "a renewal on the new primary", func() bool {
		_, err := h.Renew(t.Context())
		if err != nil && !backend.Retryable(err) {
			t.Fatal(err)
		}
		return err == nil
	})
	backendtest.MustBeBusy(t, use(t, both), exclusive("j"))
	backendtest.MustRelease(t, h)
}

func TestStandbyDoesNotHideThePrimarysError(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	primary.Do("CREATE ROLE job LOGIN PASSWORD 'job'")
	standby := primary.Standby()
	says := func(want string) {
		t.Helper()
		for _, hosts := range []string{standby.Addr() + "," + primary.Addr(), primary.Addr() + "," + standby.Addr()} {
			_, err := use(t, "postgres://job:job@"+hosts+"/d").Inspect(t.Context(), "j")
			if !backend.Retryable(err) || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want a passing error with %q", err, want)
			}
		}
	}
	standby.Do("SELECT pg_wal_replay_pause()") // so it still accepts the user
	primary.Do("ALTER ROLE job CONNECTION LIMIT 0")
	says("too many connections")
	primary.Kill()
	says("connection refused")
}

// TestWaiterLeavesFormerPrimary moves the address while the former primary runs on. The lease ends there, since the holder has moved.
func TestWaiterLeavesFormerPrimary(t *testing.T) {
	t.Parallel()
	pair := replicatest.StartPostgres(t)
	b := use(t, pair.URL())
	req := exclusive("j")
	req.TTL = 10 * time.Second
	holder := keep(t, backendtest.MustAcquire(t, b, req))
	waiter := backendtest.Wait(t, use(t, pair.URL()), exclusive("j"))
	backendtest.Eventually(t, "the standby has the waiter", func() bool {
		return pair.Standby.Try(`SELECT 1 / count(*) FROM dlock_lock WHERE record LIKE '%"queue"%'`) == nil
	})
	pair.Standby.Do("SELECT pg_promote()")
	pair.Route(pair.Standby.Addr())
	b.doubt(boottime.Now()) // as after holderSessionAge
	holder.renews(t)
	backendtest.Eventually(t, "the waiter moves", func() bool {
		waiter.StillWaits(t)
		return pair.Standby.Number("SELECT count(*) FROM pg_stat_activity WHERE left(query, 9) = '/* dlock_'") > 0
	})
	holder.renews(t)
	holder.Stop()
	backendtest.MustRelease(t, holder.hold)
	backendtest.MustRelease(t, waiter.Hold(t))
}

// TestAcquireLeavesFormerPrimary is a program that has kept its connection to the former primary, where the lock is free.
func TestAcquireLeavesFormerPrimary(t *testing.T) {
	t.Parallel()
	former, promoted := postgrestest.Start(t), postgrestest.Start(t)
	e := replicatest.NewEndpoint(t, former.Addr())
	b := use(t, postgrestest.URL(e.Addr(), "d"))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
	e.Route(promoted.Addr())
	backendtest.MustAcquire(t, use(t, promoted.URL("d")), exclusive("j"))
	s := b.pool.takeIdle()
	s.checked = s.checked.Add(-holderSessionAge)
	b.park(s)
	backendtest.MustBeBusy(t, b, exclusive("j"))
}

// TestNoTakeoverOverAnOldConnection lets the address lead nowhere while an old connection still works.
func TestNoTakeoverOverAnOldConnection(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	e := replicatest.NewEndpoint(t, server.Addr())
	b := use(t, postgrestest.URL(e.Addr(), "d"))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
	e.Route(daemon.ClosedAddr(t))
	other, req := use(t, server.URL("d")), exclusive("j")
	req.TTL = 2 * time.Second
	backendtest.MustAcquire(t, other, req)
	backendtest.Eventually(t, "the lease ends", func() bool { return len(backendtest.InspectOne(t, other, "j").Holders) == 0 })
	if _, err := b.Acquire(t.Context(), backendtest.Impatient(exclusive("j"))); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("over the old connection: %v", err)
	}
	e.Route(server.Addr())
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
}

// TestMissingSynchronousStandby checks that a holder does not blame another transaction for its own commit.
func TestMissingSynchronousStandby(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	b := use(t, server.URL("d"))
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	server.Restart("synchronous_standby_names=gone")
	backendtest.Finds(t, use(t, server.URL("d")), time.Minute, backend.OK, "failover", "commits wait")
	backendtest.Eventually(t, "the cause is named", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		_, err := h.Renew(ctx)
		return strings.Contains(fmt.Sprint(err), "no synchronous standby")
	})
}

// TestWaitersLeaveTheHoldersConnection gives a process one connection for its holder and all its waiters.
func TestWaitersLeaveTheHoldersConnection(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Do("CREATE ROLE job LOGIN PASSWORD 'job' CONNECTION LIMIT 1", "GRANT CREATE ON SCHEMA public TO job")
	b := use(t, "postgres://job:job@"+server.Addr()+"/d")
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	var waiters []*backendtest.Waiter
	for range 5 {
		waiters = append(waiters, backendtest.Wait(t, b, backendtest.Request("j", backendtest.Shared)))
	}
	for range 10 {
		if _, err := h.Renew(t.Context()); err != nil {
			t.Fatalf("renewal: %v", err)
		}
	}
	backendtest.MustRelease(t, h)
	for _, w := range waiters {
		backendtest.MustRelease(t, w.Hold(t))
	}
}

// TestWaitersShareNotifications checks that each waiter of a process is woken, although they have one session.
func TestWaitersShareNotifications(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	b, other := use(t, server.URL("d")), use(t, server.URL("d"))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, other, exclusive("j"))) // creates the table
	rows := make(chan string)
	for _, token := range []string{"a", "b", "c"} {
		go func() {
			defer b.stopListening(token)
			for t.Context().Err() == nil {
				d, _ := store{b}.Wait(t.Context(), token, time.Hour) // an error shows as a missing notification
				select {
				case rows <- token + d.Version:
				case <-t.Context().Done():
				}
			}
		}()
	}
	for range 3 {
		backendtest.Receive(t, rows, "a waiter listens")
	}
	for _, token := range []string{"b", "c", "a"} {
		err := other.with(t.Context(), func(ctx context.Context, s *session) error {
			return s.exec(ctx, "NOTIFY "+channelOf(token)+", '1 2 {}'")
		})
		if got := backendtest.Receive(t, rows, "the notification"); err != nil || got != token+"1" {
			t.Fatalf("%q for %s, %v", got, token, err)
		}
	}
	if n := server.Number("SELECT count(*) FROM pg_stat_activity WHERE left(query, 9) = '/* dlock_'"); n != 1 {
		t.Errorf("%d sessions listen", n)
	}
}

// TestSharedAdvisorySessions checks that locks which share a session are released one by one, also after a wait.
func TestSharedAdvisorySessions(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	b := use(t, server.URL("d")+"?advisory=hashtext")
	script, err := b.connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer script.end()
	if err := script.exec(t.Context(), "SELECT pg_advisory_lock(hashtext('alone')), pg_advisory_lock(hashtext('shares'))"); err != nil {
		t.Fatal(err)
	}
	alone := backendtest.Wait(t, b, exclusive("alone"))
	backendtest.Eventually(t, "it waits on the server", func() bool { return server.Number("SELECT count(*) FROM pg_locks WHERE NOT granted") == 1 })
	if err := script.exec(t.Context(), "SELECT pg_advisory_unlock(hashtext('alone'))"); err != nil {
		t.Fatal(err)
	}
	holds := []backend.Hold{alone.Hold(t)}
	for i := range 2 * maxAdvisoryConns {
		holds = append(holds, backendtest.MustAcquire(t, b, backendtest.Request(fmt.Sprint(i%2), backendtest.Shared)))
	}
	shares := backendtest.Wait(t, b, exclusive("shares"))
	script.end()
	backendtest.MustRelease(t, shares.Hold(t))
	free := func(name string) bool {
		return server.Number("SELECT pg_try_advisory_xact_lock(hashtext('"+name+"'))::int") == 1
	}
	for _, h := range holds[:len(holds)-1] {
		backendtest.MustRelease(t, h)
	}
	if !free("alone") || !free("shares") || !free("0") || free("1") {
		t.Errorf("only the last lock must be left, but there are %d", server.Number("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"))
	}
	backendtest.MustRelease(t, holds[len(holds)-1])
}

func TestMissingFunction(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Do("ALTER FUNCTION pg_notify RENAME TO other")
	_, err := use(t, server.URL("d")).Acquire(t.Context(), exclusive("j"))
	if !errors.Is(err, backend.ErrUnsupported) || !strings.Contains(err.Error(), "pg_notify") {
		t.Errorf("%v", err)
	}
}
