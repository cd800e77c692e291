//go:build testall

package mysql

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/renew"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/relay"
)

// site is a server, and locks that are held through a relay.
type site struct {
	*testing.T
	server *mysqltest.Server
	relay  *relay.Relay
	kept   []*kept
}

func (s *site) renew() {
	s.Helper()
	for _, k := range s.kept {
		k.renews(s.T)
	}
}

func (s *site) fail() {
	s.Helper()
	for _, k := range s.kept {
		k.fails(s.T)
	}
}

// hang is a time without answers that a lease of keptTTL survives.
const keptTTL, hang = 10 * time.Second, 2500 * time.Millisecond

// passingFaults are faults that a lease survives.
var passingFaults = map[string]func(*site){
	"hang":         func(s *site) { s.relay.Hole(); time.Sleep(hang); s.relay.Pass() },
	"late replies": func(s *site) { s.relay.HoldReplies(); time.Sleep(hang); s.relay.Pass() },
	"cut three times in a row": func(s *site) {
		for range 3 {
			s.relay.Cut()
			s.renew()
		}
	},
	"cut within a request": func(s *site) { s.relay.HoldReplies(); time.Sleep(hang); s.relay.Cut() },
	"delay":                func(s *site) { s.relay.Delay(100 * time.Millisecond); s.renew(); s.relay.Pass() },
	"refused":              func(s *site) { s.relay.Refuse(); s.fail(); s.relay.Pass() },
	"server stopped":       func(s *site) { s.server.Stop(); time.Sleep(hang); s.server.Cont() },
	"restart":              func(s *site) { s.server.Restart() },
	"read-only for a while": func(s *site) {
		s.server.Do("SET GLOBAL read_only = 1, GLOBAL innodb_lock_wait_timeout = 1", "REVOKE SUPER, READ ONLY ADMIN ON *.* FROM dlock@'%'")
		s.relay.Cut() // only new connections lack the right
		s.fail()
		s.server.RootConn().Do("SET GLOBAL read_only = 0")
	},
	"a foreign row lock": func(s *site) {
		c := s.server.Conn("d")
		c.Do("START TRANSACTION")
		c.Do("SELECT * FROM dlock_lock FOR UPDATE")
		s.fail()
		c.Do("ROLLBACK")
	},
}

// TestLeaseOutlivesPassingFaults checks that leases continue over a new connection.
func TestLeaseOutlivesPassingFaults(t *testing.T) {
	t.Parallel()
	for what, fault := range passingFaults {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			s := &site{T: t, server: mysqltest.Start(t)}
			s.relay = relay.New(t, s.server.Addr())
			b := use(t, through(s.relay.Addr(), ""))
			s.kept = []*kept{
				keep(t, b, leaseOf("x", backendtest.Exclusive, keptTTL)), keep(t, b, leaseOf("s", backendtest.Shared, keptTTL)),
			}
			fault(s)
			s.renew()
			for _, k := range s.kept {
				k.release(t)
			}
			if n := s.server.Conn("d").Number("SELECT COUNT(*) FROM dlock_lock WHERE token <> ''"); n != 0 {
				t.Errorf("%d locks are left", n)
			}
		})
	}
}

// TestPessimisticOutlivesSlowness checks that a transaction keeps the lock as long as its connection
// lives, even while a read lock on all tables stops the renewals of leases.
func TestPessimisticOutlivesSlowness(t *testing.T) {
	t.Parallel()
	for _, what := range []string{"hang", "late replies", "delay", "server stopped", "a global read lock"} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			s := &site{T: t, server: mysqltest.Start(t)}
			s.relay = relay.New(t, s.server.Addr())
			k := keep(t, use(t, through(s.relay.Addr(), "mode=pessimistic")), leaseOf("x", backendtest.Exclusive, keptTTL))
			s.kept = []*kept{k}
			switch what {
			case "hang":
				s.relay.HoldRequests() // a hole would lose requests, and so end the connection
				time.Sleep(hang)
				s.relay.Pass()
			case "a global read lock":
				c := s.server.Conn("d")
				c.Do("FLUSH TABLES WITH READ LOCK")
				s.renew()
				c.Do("UNLOCK TABLES")
			default:
				passingFaults[what](s)
			}
			s.renew()
			k.release(t)
		})
	}
}

// TestIdleTransactionIsNotEnded checks that a transaction survives on a server that ends idle
// transactions after a second.
func TestIdleTransactionIsNotEnded(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t, "--idle-transaction-timeout=1", "--idle-readonly-transaction-timeout=1", "--idle-write-transaction-timeout=1")
	h := backendtest.MustAcquire(t, use(t, server.URL("d")+"?mode=pessimistic"), leaseOf("x", backendtest.Exclusive, 30*time.Second))
	time.Sleep(2500 * time.Millisecond)
	if _, err := h.Renew(t.Context()); err != nil {
		t.Error(err)
	}
	backendtest.MustRelease(t, h)
}

// TestHoleForGoodIsALossBeforeTheServerFreesTheLock checks that a holder without a network notices
// the loss before anybody else gets the lock.
func TestHoleForGoodIsALossBeforeTheServerFreesTheLock(t *testing.T) {
	t.Parallel()
	for _, options := range modes {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			s := mysqltest.Start(t)
			r := relay.New(t, s.Addr())
			k := keep(t, use(t, through(r.Addr(), options)), leaseOf("x", backendtest.Exclusive, 2*time.Second))
			next := backendtest.Wait(t, use(t, s.URL("d")+"?"+options), leaseOf("x", backendtest.Exclusive, time.Minute))
			r.Hole()
			next.Hold(t)
			taken := boottime.Now()
			select {
			case loss := <-k.Lost():
				if loss.End >= taken || loss.Kill >= loss.End {
					t.Errorf("loss %+v, taken at %v", loss, taken)
				}
			default:
				t.Error("another client has the lock, but the holder has not noticed")
			}
		})
	}
}

// TestKilledConnection kills the holder's connection while another client waits. Leases continue over
// another connection. A transaction is lost, and the waiter waits until the holder has released the
// lock, or for the TTL.
func TestKilledConnection(t *testing.T) {
	t.Parallel()
	t.Run("mode=table", func(t *testing.T) {
		t.Parallel()
		server := mysqltest.Start(t)
		conn, address := server.Conn("d"), server.URL("d")
		b := use(t, address)
		k := keep(t, b, leaseOf("j", backendtest.Exclusive, keptTTL))
		waiter := backendtest.Wait(t, use(t, address), exclusive("j"))
		for i := range 100 {
			if i%10 == 0 {
				k.renews(t) // on a slow machine, a new connection may never live long enough for it
			}
			id := ""
			backendtest.Eventually(t, "the alive lock is held", func() bool {
				if id = holderOf(conn, k.hold.Grant().Token); id != "" {
					return true
				}
				if _, err := k.hold.Renew(t.Context()); err != nil && !errors.Is(err, backend.ErrUnavailable) {
					t.Fatal(err)
				}
				return false
			})
			_ = conn.Try("KILL " + id) // it may have ended
			k.isKept(t)
			waiter.StillWaits(t)
		}
		k.renews(t)
		k.release(t)
		backendtest.MustRelease(t, waiter.Hold(t))
	})
	t.Run("mode=pessimistic", func(t *testing.T) {
		t.Parallel()
		server := mysqltest.Start(t)
		conn, address := server.Conn("d"), server.URL("d")+"?mode=pessimistic"
		for i := range 20 {
			h := backendtest.MustAcquire(t, use(t, address), exclusive("j"))
			waiter := backendtest.Wait(t, use(t, address), exclusive("j"))
			conn.Do("KILL " + holderOf(conn, h.Grant().Token))
			if err := backendtest.Receive(t, backend.Lost(h), "the loss"); !errors.Is(err, backend.ErrLost) {
				t.Fatalf("the loss is %v", err)
			}
			if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrLost) {
				t.Fatalf("round %d: renewal after the loss: %v", i, err)
			}
			waiter.StillWaits(t)
			backendtest.MustRelease(t, h) // the command has ended
			backendtest.MustRelease(t, waiter.Hold(t))
		}
	})
}

// TestKilledTransactionIsWaitedOut checks that a waiter waits for the TTL if the holder does not release.
func TestKilledTransactionIsWaitedOut(t *testing.T) {
	t.Parallel()
	for _, options := range modes { // of the waiter
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			server := mysqltest.Start(t)
			h := backendtest.MustAcquire(t, use(t, server.URL("d")+"?mode=pessimistic"), leaseOf("j", backendtest.Exclusive, 2*time.Second))
			waiter := backendtest.Wait(t, use(t, server.URL("d")+"?"+options), exclusive("j"))
			killed := boottime.Now()
			crash(h)
			next := waiter.Hold(t)
			if waited := boottime.Now().Sub(killed); waited < 2*time.Second {
				t.Errorf("the next holder came after %v", waited)
			}
			if next.Grant().Fence <= h.Grant().Fence {
				t.Errorf("fence %d after %d: a rollback has taken one back", next.Grant().Fence, h.Grant().Fence)
			}
			backendtest.MustRelease(t, next)
		})
	}
}

// TestServerStopsWhileOthersWait checks that the queue survives a server that hangs for a while.
func TestServerStopsWhileOthersWait(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	address := server.URL("d") + "?mode=table"
	k := keep(t, use(t, address), leaseOf("j", backendtest.Exclusive, 10*time.Second))
	waiter := backendtest.Wait(t, use(t, address), leaseOf("j", backendtest.Exclusive, 2*time.Second))
	server.Stop()
	time.Sleep(2 * hang)
	server.Cont()
	k.renews(t)
	waiter.StillWaits(t)
	k.release(t)
	backendtest.MustRelease(t, waiter.Hold(t))
}

// TestWaiterOutlivesItsConnection checks that the waiter joins the queue again.
func TestWaiterOutlivesItsConnection(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	r := relay.New(t, server.Addr())
	h := backendtest.MustAcquire(t, use(t, server.URL("d")), exclusive("j"))
	b := use(t, through(r.Addr(), "mode=table"))
	waiter := backendtest.Wait(t, b, exclusive("j"))
	r.Cut()
	backendtest.Eventually(t, "it waits again", func() bool { return use(t, server.URL("d")).standing(t, "j") == 1 })
	server.Restart()
	look := use(t, server.URL("d"))
	backendtest.Eventually(t, "it waits again after a restart", func() bool {
		list, err := look.Inspect(t.Context(), "j")
		return err == nil && len(list[0].Waiters) == 1
	})
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, waiter.Hold(t))
}

// TestIdleConnection checks that a connection is used again, unless the server is about to close it.
func TestIdleConnection(t *testing.T) {
	t.Parallel()
	b := use(t, mysqltest.Start(t).URL("d"))
	number := func() (n uint64) {
		err := b.with(t.Context(), func(_ context.Context, s *session) error { n = s.serverID(); return nil })
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	now := boottime.Now()
	b.clock = func() boottime.Instant { return now }
	first := number()
	if number() != first {
		t.Error("a new connection for each use")
	}
	now = now.Add(idleLimit - time.Millisecond)
	if number() == first {
		t.Error("used a connection that the server is about to close")
	}
}

// TestTakeOfUnknownOutcomeIsWithdrawn checks that a client releases the lock if it gives up before it
// learns that it got the lock.
func TestTakeOfUnknownOutcomeIsWithdrawn(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"mode=table", "mode=pessimistic"} {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			server := mysqltest.Start(t)
			r := relay.New(t, server.Addr())
			b := use(t, through(r.Addr(), options))
			backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j"))) // opens the connection
			conn := server.Conn("d")
			holding := r.HoldReplyWhen(func() bool { return conn.Number("SELECT COUNT(*) FROM dlock_lock WHERE token <> ''") == 1 })
			w := backendtest.Acquire(t, b, leaseOf("j", backendtest.Exclusive, time.Hour))
			backendtest.Receive(t, holding, "the row is taken")
			enough := errors.New("enough")
			w.Cancel(enough)
			if err := w.Err(t); !errors.Is(err, enough) {
				t.Errorf("%v", err)
			}
			backendtest.Eventually(t, "it is free", func() bool { return len(backendtest.InspectOne(t, use(t, server.URL("d")), "j").Holders) == 0 })
		})
	}
}

// TestStaleToken checks that a late release or renewal does not affect the next holder.
func TestStaleToken(t *testing.T) {
	t.Parallel()
	rounds := 100
	if os.Getenv("DLOCK_FULL") != "" {
		rounds = 1000
	}
	server := mysqltest.Start(t)
	conn := server.Conn("d")
	a, b := use(t, server.URL("d")), use(t, server.URL("d"))
	for range rounds {
		stale := backendtest.MustAcquire(t, a, backendtest.Detached(exclusive("j"), time.Hour))
		conn.Do("UPDATE dlock_lock SET expires = UTC_TIMESTAMP(6), version = version + 1") // the lease has ended
		var race sync.WaitGroup
		race.Go(func() {
			if err := stale.Release(t.Context(), nil); err != nil && !errors.Is(err, backend.ErrLost) {
				t.Errorf("release: %v", err)
			}
		})
		fresh := backendtest.MustAcquire(t, b, exclusive("j"))
		race.Wait()
		if err := stale.Release(t.Context(), nil); !errors.Is(err, backend.ErrLost) {
			t.Fatalf("release: %v", err)
		}
		if _, err := stale.Renew(t.Context()); !errors.Is(err, backend.ErrLost) {
			t.Fatalf("renewal: %v", err)
		}
		if _, err := fresh.Renew(t.Context()); err != nil {
			t.Fatalf("the new holder was harmed: %v", err)
		}
		backendtest.MustRelease(t, fresh)
	}
}

// TestLossOfTheRow checks that the lock is lost if its row or table is deleted or replaced.
func TestLossOfTheRow(t *testing.T) {
	t.Parallel()
	for what, statement := range map[string]string{
		"deleted": "DELETE FROM dlock_lock", "replaced": "UPDATE dlock_lock SET token = 'other', holders = '', version = version + 1",
		"dropped": "DROP TABLE dlock_lock",
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			server := mysqltest.Start(t)
			k := keep(t, use(t, server.URL("d")), leaseOf("j", backendtest.Exclusive, 2*time.Second))
			server.Do(statement)
			if loss := k.loss(t); !errors.Is(loss.Err, backend.ErrLost) || errors.Is(loss.Err, renew.ErrLate) {
				t.Errorf("the loss is %v", loss.Err)
			}
			if what == "dropped" { // the next fencing token must be larger
				k.Stop()
				if err := k.hold.Release(t.Context(), nil); !errors.Is(err, backend.ErrLost) {
					t.Errorf("release: %v", err)
				}
				h := backendtest.MustAcquire(t, use(t, server.URL("d")), exclusive("j"))
				if h.Grant().Fence <= k.hold.Grant().Fence {
					t.Errorf("fence %d after %d", h.Grant().Fence, k.hold.Grant().Fence)
				}
				backendtest.MustRelease(t, h)
			}
		})
	}
}

// TestGlobalReadLockIsNamed checks that the message names the cause if mysqldump --lock-all-tables
// stops renewals.
func TestGlobalReadLockIsNamed(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared} {
		h := backendtest.MustAcquire(t, use(t, server.URL("d")), leaseOf(string(mode.Kind), mode, time.Minute))
		c := server.Conn("d")
		c.Do("FLUSH TABLES WITH READ LOCK")
		_, err := h.Renew(t.Context())
		if !errors.Is(err, backend.ErrUnavailable) || !strings.Contains(err.Error(), "mysql.md#dumps-and-restores") {
			t.Errorf("%v: %v", mode, err)
		}
		c.Do("UNLOCK TABLES")
		c.Do("START TRANSACTION")
		c.Do("SELECT * FROM dlock_lock FOR UPDATE")
		if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrUnavailable) || strings.Contains(err.Error(), "mysql.md#dumps-and-restores") {
			t.Errorf("%v: a locked row is told as %v", mode, err)
		}
		c.Do("ROLLBACK")
		if _, err := h.Renew(t.Context()); err != nil {
			t.Error(err)
		}
		backendtest.MustRelease(t, h)
	}
}

// TestSlowCommitIsWaitedFor checks that the next holder waits until a release is durable. The queue
// lock is free a little earlier. Without the wait, the next holder would see the old row, and sleep.
func TestSlowCommitIsWaitedFor(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	address := server.URL("d")
	h := backendtest.MustAcquire(t, use(t, address), exclusive("j"))
	w := backendtest.Wait(t, use(t, address), backendtest.Request("j", backendtest.Shared))
	backup, eye := server.Conn("d"), server.Conn("d")
	standing := func(doing string) {
		t.Helper()
		backendtest.Eventually(t, doing, func() bool {
			return eye.Number("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND INFO LIKE '%"+doing+"%'") == 1
		})
	}
	standing("GET_LOCK")
	for _, stage := range []string{"START", "FLUSH", "BLOCK_DDL", "BLOCK_COMMIT"} {
		backup.Do("BACKUP STAGE " + stage)
	}
	released := make(chan error, 1)
	go func() { released <- h.Release(context.Background(), nil) }()
	standing("LOCK IN SHARE MODE")
	backup.Do("BACKUP STAGE END")
	backendtest.MustRelease(t, w.Hold(t))
	if err := backendtest.Receive(t, released, "the release"); err != nil {
		t.Error(err)
	}
}
