//go:build testall

package mysql

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/passwd"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/replicatest"
)

func TestLoginNameIsTheDefaultUser(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	account := "'" + passwd.LoginName() + "'@'127.0.0.1'"
	server.Do("CREATE USER IF NOT EXISTS "+account, "ALTER USER "+account+" IDENTIFIED BY 'pw'", "GRANT ALL ON d.* TO "+account)
	backendtest.MustRelease(t, backendtest.MustAcquire(t, use(t, "mysql://"+server.Addr()+"/d?password=pw"), exclusive("j")))
}

// TestPeriodAfterThePasswordHasExpired checks that a holder needs no second connection for --once-per.
func TestPeriodAfterThePasswordHasExpired(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	server.Do("CREATE USER job IDENTIFIED BY 'one'", "GRANT ALL ON d.* TO job")
	b := use(t, "mysql://job:one@"+server.Addr()+"/d")
	k := keep(t, b, exclusive("j"))
	k.renews(t)
	k.Stop()
	server.Do("ALTER USER job IDENTIFIED BY 'two'")
	b.pool.closeIdle()
	old, err := b.LoadPeriod(t.Context(), "j")
	if err != nil {
		t.Fatal(err)
	}
	if swapped, err := b.SwapPeriod(t.Context(), "j", old, []byte("{}"), time.Hour); !swapped {
		t.Errorf("not stored: %v", err)
	}
	backendtest.MustRelease(t, k.hold)
}

// TestShorterTTL checks that later renewals use a shorter TTL, and that the stored TTL still covers the lease.
func TestShorterTTL(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	b := use(t, server.URL("d"))
	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared} {
		name := mode.String()
		token := backendtest.MustAcquire(t, b, backendtest.Detached(backendtest.Request(name, mode), time.Hour)).Grant().Token
		left := time.Hour
		for _, ttl := range []time.Duration{10 * time.Second, 0, 0} {
			h, err := b.Attach(t.Context(), name, token, ttl)
			if err != nil {
				t.Fatal(err)
			}
			lease, err := h.Renew(t.Context())
			if err != nil || lease.TTL >= left || lease.TTL < 50*time.Minute || lease.Full != 10*time.Second {
				t.Fatalf("%v: %+v after %v, %v", mode, lease, left, err)
			}
			left = lease.TTL
		}
	}
}

// TestNoKillOnAnotherServer moves the address to a server where another client has the ID of a waiter's lost connection.
func TestNoKillOnAnotherServer(t *testing.T) {
	t.Parallel()
	next, former := mysqltest.Start(t), mysqltest.Start(t)
	stranger := next.Conn("d")
	e := replicatest.NewEndpoint(t, former.Addr())
	b := use(t, through(e.Addr(), ""))
	lost, err := b.connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lost.close()
	lost.id = uint64(stranger.Number("SELECT CONNECTION_ID()"))
	e.Route(next.Addr())
	a := &acquisition{b: b, req: exclusive("j"), lock: b.lockID("j"), s: lost}
	a.Withdraw(t.Context())
	if err := stranger.Try("DO 1"); err != nil {
		t.Errorf("the connection of another client: %v", err)
	}
}

// TestNoKillOfAnUntrustedID imitates TiDB, whose IS_USED_LOCK returns 1 for other connections.
func TestNoKillOfAnUntrustedID(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	conn := server.Conn("d")
	h := backendtest.MustAcquire(t, use(t, server.URL("d")+"?mode=pessimistic"), exclusive("j"))
	defer crash(h)
	b := use(t, through(relay.Rewrite(t, server.Addr(), relay.Requests, "SELECT IS_USED_LOCK('dlock/", "SELECT 1 + 0 * BIN('/dlock/"), "tls=false"))
	if _, err := b.Revoke(t.Context(), "j", h.Grant().Token, true); !errors.Is(err, backend.ErrUnsupported) {
		t.Errorf("release --force --now: %v", err)
	}
	err := b.with(t.Context(), func(ctx context.Context, s *session) error {
		s.wake(ctx, uint64(conn.Number("SELECT CONNECTION_ID()")))
		return nil
	})
	if kills := conn.Rows("SHOW GLOBAL STATUS LIKE 'Com_kill'")[0][1]; err != nil || kills != "0" {
		t.Errorf("%s KILL statements, %v", kills, err)
	}
}

// TestHoldersWithoutConnection checks that they keep their named locks, so that neither a clock nor a restore lets others in.
func TestHoldersWithoutConnection(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	b, other, conn := use(t, server.URL("d")), use(t, server.URL("d")), server.Conn("d")
	for i := range dedicatedHolders {
		backendtest.MustAcquire(t, b, exclusive(fmt.Sprint(i)))
	}
	h, beside := backendtest.MustAcquire(t, b, exclusive("j")), backendtest.MustAcquire(t, b, exclusive("k"))
	marked := func() string {
		t.Helper()
		backendtest.Eventually(t, "both have their alive locks", func() bool {
			_, _ = h.Renew(t.Context()) // the alive locks show a failure
			_, _ = beside.Renew(t.Context())
			id := holderOf(conn, h.Grant().Token)
			return id != "" && id == holderOf(conn, beside.Grant().Token)
		})
		return holderOf(conn, h.Grant().Token)
	}
	first := marked()
	conn.Do("KILL " + first)
	backendtest.Eventually(t, "another connection has them", func() bool { return marked() != first })

	conn.Do("UPDATE dlock_lock SET expires = UTC_TIMESTAMP(6) - INTERVAL 1 DAY WHERE name = 'j'")
	backendtest.MustBeBusy(t, other, exclusive("j"))
	waiter := backendtest.Wait(t, other, exclusive("j"))
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, waiter.Hold(t))

	conn.Do("DELETE FROM dlock_lock WHERE name = 'k'")
	backendtest.MustBeBusy(t, other, exclusive("k"))
	if err := beside.Release(t.Context(), nil); !errors.Is(err, backend.ErrLost) {
		t.Errorf("release: %v", err)
	}
	backendtest.MustRelease(t, backendtest.MustAcquire(t, other, exclusive("k")))

	backendtest.MustAcquire(t, b, leaseOf("forgotten", backendtest.Exclusive, time.Second))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, other, exclusive("forgotten"))) // the named locks end with the lease
}
