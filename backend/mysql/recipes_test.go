//go:build testall

package mysql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// The tests in this file show that dlock does not have the known faults of locks in databases. Each
// test is named after a fault.

// TestNoErrorOfAFreshDatabase lets 50 clients create the table and wait for a lock at the same time.
// Each of them gets the lock, without a deadlock (1213), a lock wait timeout (1205) or a busy error.
func TestNoErrorOfAFreshDatabase(t *testing.T) {
	t.Parallel()
	rounds := 5
	if os.Getenv("DLOCK_FULL") != "" {
		rounds = 20
	}
	server := mysqltest.Start(t, "--innodb-lock-wait-timeout=1")
	for _, options := range modes {
		for round := range rounds {
			db := fmt.Sprintf("d%d", round)
			server.Do("CREATE OR REPLACE DATABASE " + db)
			var inside, entered atomic.Int32
			var all sync.WaitGroup
			for range 50 {
				b := use(t, server.URL(db)+"?"+options)
				all.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
					defer cancel()
					h, err := b.Acquire(ctx, exclusive("j"))
					if err != nil {
						t.Errorf("%s: %v", options, err)
						return
					}
					if inside.Add(1) != 1 {
						t.Error("two holders")
					}
					entered.Add(1)
					inside.Add(-1)
					backendtest.MustRelease(t, h)
				})
			}
			all.Wait()
			if n := entered.Load(); n != 50 {
				t.Fatalf("%s: %d of 50 got in", options, n)
			}
		}
	}
	conn := server.Conn("d0")
	if key := conn.One("SELECT GROUP_CONCAT(COLUMN_NAME ORDER BY SEQ_IN_INDEX) FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = 'd0' AND INDEX_NAME = 'PRIMARY'"); key != "ns,name" {
		t.Errorf("the key is %q", key)
	}
}

// TestNoRowWithoutExpiry kills connections while clients take locks. After that, each row is free or
// its lease ends soon.
func TestNoRowWithoutExpiry(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	conn := server.Conn("d")
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for i := range 8 {
		b := use(t, server.URL("d"))
		all.Go(func() {
			for ctx.Err() == nil {
				h, err := b.Acquire(ctx, leaseOf(fmt.Sprint("j", i%4), backendtest.Exclusive, time.Second))
				if err == nil && h.Grant().Fence%2 == 0 {
					err = h.Release(ctx, nil)
				} else if err == nil {
					crash(h)
				}
				if err != nil && ctx.Err() == nil && !errors.Is(err, backend.ErrUnavailable) && !errors.Is(err, backend.ErrLost) {
					t.Errorf("%v", err)
				}
			}
		})
	}
	for range 300 {
		for _, id := range conn.Rows("SELECT ID FROM information_schema.PROCESSLIST WHERE DB = 'd' AND USER = 'dlock' AND ID <> CONNECTION_ID() ORDER BY RAND() LIMIT 1") {
			_ = conn.Try("KILL " + id[0]) // it may have ended
		}
		time.Sleep(3 * time.Millisecond)
	}
	cancel()
	all.Wait()
	if n := conn.Number("SELECT COUNT(*) FROM dlock_lock WHERE token <> '' AND expires > UTC_TIMESTAMP(6) + INTERVAL 1 SECOND"); n != 0 {
		t.Errorf("%d rows end too late", n)
	}
	for i := range 4 {
		backendtest.MustRelease(t, backendtest.MustAcquire(t, use(t, server.URL("d")), exclusive(fmt.Sprint("j", i))))
	}
}

// TestBusyIsWaitedFor checks that a waiter gets no error from a server with short time limits.
func TestBusyIsWaitedFor(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t, "--innodb-lock-wait-timeout=1", "--lock-wait-timeout=1", "--wait-timeout=3", "--interactive-timeout=3")
	for _, options := range modes {
		h := keep(t, use(t, server.URL("d")+"?"+options), leaseOf("j", backendtest.Exclusive, 10*time.Second))
		w := backendtest.Wait(t, use(t, server.URL("d")+"?"+options), exclusive("j"))
		time.Sleep(4 * time.Second) // longer than these limits
		w.StillWaits(t)
		h.release(t)
		backendtest.MustRelease(t, w.Hold(t))
	}
}

// TestNoWholeTableIsLocked checks that a transaction does not block other locks, even new ones whose
// names are next to its own.
func TestNoWholeTableIsLocked(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	for _, options := range modes {
		for _, name := range []string{"a", "m", "z"} { // rows before and after the locked one
			backendtest.MustRelease(t, backendtest.MustAcquire(t, use(t, server.URL("d")), exclusive(name)))
		}
		h := backendtest.MustAcquire(t, use(t, server.URL("d")+"?mode=pessimistic"), exclusive("m"))
		b := use(t, server.URL("d")+"?"+options)
		for _, name := range []string{"a", "l", "ma", "n", "z", "zz"} {
			o := backendtest.MustAcquire(t, b, backendtest.NoWait(exclusive(name+options)))
			if _, err := o.Renew(t.Context()); err != nil {
				t.Error(err)
			}
			backendtest.MustRelease(t, o)
		}
		backendtest.MustRelease(t, h)
	}
	conn := server.Conn("d")
	plan := conn.Rows("EXPLAIN SELECT token FROM dlock_lock WHERE ns = 'dlock' AND name = 'm' FOR UPDATE")
	if len(plan) != 1 || plan[0][3] != "const" || plan[0][5] != "PRIMARY" {
		t.Errorf("the row is found by %q", plan)
	}
}

// TestNoTransactionIsLeftOpen checks that only mode=pessimistic has an open transaction, until the
// release. Requests that found the lock busy leave no connections.
func TestNoTransactionIsLeftOpen(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	conn := server.Conn("d")
	open := func() int {
		time.Sleep(150 * time.Millisecond) // the server caches the answer for 100 ms
		return conn.Number("SELECT COUNT(*) FROM information_schema.INNODB_TRX")
	}
	others := func() int {
		return conn.Number("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'dlock' AND ID <> CONNECTION_ID()")
	}
	for _, options := range modes {
		want := 0
		if options == "mode=pessimistic" {
			want = 1
		}
		b := use(t, server.URL("d")+"?"+options)
		h := backendtest.MustAcquire(t, b, exclusive("j"))
		if _, err := h.Renew(t.Context()); err != nil {
			t.Error(err)
		}
		for range 25 {
			c := New(b.opts)
			backendtest.MustBeBusy(t, c, exclusive("j"))
			c.Close()
		}
		backendtest.Eventually(t, options+": only the holder's transaction is open", func() bool { return open() == want })
		backendtest.MustRelease(t, h)
		backendtest.Eventually(t, options+": no transaction is open", func() bool { return open() == 0 })
		b.Close()
		backendtest.Eventually(t, options+": no connection is left", func() bool { return others() == 0 })
	}
}

// TestNoDeadlock checks that two clients that wait for each other's locks only find them busy.
func TestNoDeadlock(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	for _, options := range modes {
		address := server.URL("d") + "?" + options
		a := backendtest.MustAcquire(t, use(t, address), exclusive("a"))
		b := backendtest.MustAcquire(t, use(t, address), exclusive("b"))
		enough := errors.New("enough")
		wantB := backendtest.Wait(t, use(t, address), exclusive("b"))
		wantA := backendtest.Wait(t, use(t, address), exclusive("a"))
		time.Sleep(200 * time.Millisecond)
		for _, w := range []*backendtest.Waiter{wantA, wantB} {
			w.StillWaits(t)
			w.Cancel(enough)
			if err := w.Err(t); !errors.Is(err, enough) || strings.Contains(err.Error(), "eadlock") {
				t.Errorf("%v", err)
			}
		}
		backendtest.MustRelease(t, a)
		backendtest.MustRelease(t, b)
	}
	if n := server.Conn("d").One("SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'INNODB_DEADLOCKS'"); n != "0" {
		t.Errorf("%s deadlocks", n)
	}
}

// TestOddServers checks that locks do not depend on the server's settings.
func TestOddServers(t *testing.T) {
	t.Parallel()
	for what, args := range map[string][]string{
		"non-strict":          {"--sql-mode="},
		"simultaneous":        {"--sql-mode=SIMULTANEOUS_ASSIGNMENT,NO_BACKSLASH_ESCAPES,ANSI_QUOTES,PIPES_AS_CONCAT"},
		"short waits":         {"--wait-timeout=3", "--innodb-lock-wait-timeout=1"},
		"another zone":        {"--default-time-zone=+05:45"},
		"serializable":        {"--transaction-isolation=SERIALIZABLE"},
		"autocommit off":      {"--autocommit=0"},
		"chained commits":     {"--completion-type=CHAIN"},
		"a row binlog":        {"--log-bin=b", "--binlog-format=ROW"},
		"a mixed binlog":      {"--log-bin=b", "--binlog-format=MIXED"},
		"another character":   {"--character-set-server=latin1", "--collation-server=latin1_swedish_ci"},
		"statements time out": {"--max-statement-time=0.5"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			server := mysqltest.Start(t, args...)
			for _, options := range modes {
				address := server.URL("d") + "?" + options
				for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Slots(1)} {
					request := func() backend.Request { return leaseOf("jób \\'"+string(mode.Kind), mode, 10*time.Second) }
					h := backendtest.MustAcquire(t, use(t, address), request())
					w := backendtest.Wait(t, use(t, address), request())
					backendtest.MustBeBusy(t, use(t, address), request())
					time.Sleep(600 * time.Millisecond)
					if _, err := h.Renew(t.Context()); err != nil {
						t.Errorf("%s: %v", options, err)
					}
					backendtest.MustRelease(t, h)
					next := w.Hold(t)
					if next.Grant().Fence <= h.Grant().Fence {
						t.Errorf("%s: fence %d after %d", options, next.Grant().Fence, h.Grant().Fence)
					}
					backendtest.MustRelease(t, next)
				}
			}
		})
	}
}

// TestModesExcludeEachOther checks all pairs of modes.
func TestModesExcludeEachOther(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	for _, held := range modes {
		for _, wanted := range modes {
			h := backendtest.MustAcquire(t, use(t, server.URL("d")+"?"+held), exclusive("j"))
			b := use(t, server.URL("d")+"?"+wanted)
			backendtest.MustBeBusy(t, b, exclusive("j"))
			w := backendtest.Wait(t, b, exclusive("j"))
			backendtest.MustRelease(t, h)
			next := w.Hold(t)
			if next.Grant().Fence <= h.Grant().Fence {
				t.Errorf("%s after %s: fence %d after %d", wanted, held, next.Grant().Fence, h.Grant().Fence)
			}
			backendtest.MustRelease(t, next)
		}
	}
}

// TestPlainSQL checks that dlock respects rows that an SQL program has taken or locked.
func TestPlainSQL(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	conn := server.Conn("d")
	for _, options := range modes {
		b := use(t, server.URL("d")+"?"+options)
		backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
		conn.Do("UPDATE dlock_lock SET token = 'me', fence = version + 1, version = version + 1, since = UTC_TIMESTAMP(6), " +
			"expires = UTC_TIMESTAMP(6) + INTERVAL 1 HOUR, ttl_us = 3600000000, updated_at = UTC_TIMESTAMP(6) WHERE ns = 'dlock' AND name = 'j' AND token = ''")
		busy := backendtest.MustBeBusy(t, b, exclusive("j"))
		if len(busy.Holders) != 1 || busy.Holders[0].Owner.Kind != backend.Foreign || busy.Holders[0].Left < 50*time.Minute {
			t.Errorf("%s: held by %+v", options, busy.Holders)
		}
		if _, err := b.Revoke(t.Context(), "j", "me", true); !errors.Is(err, backend.ErrUnsupported) {
			t.Errorf("%s: revoke: %v", options, err)
		}
		w := backendtest.Wait(t, b, exclusive("j"))
		conn.Do("UPDATE dlock_lock SET token = '', version = version + 1 WHERE ns = 'dlock' AND name = 'j' AND token = 'me'")
		backendtest.MustRelease(t, w.Hold(t))

		conn.Do("START TRANSACTION")
		conn.Do("SELECT * FROM dlock_lock WHERE ns = 'dlock' AND name = 'j' FOR UPDATE")
		if busy := backendtest.MustBeBusy(t, b, exclusive("j")); len(busy.Holders) != 1 || busy.Holders[0].Owner.Kind != backend.Foreign {
			t.Errorf("%s: locked by %+v", options, busy.Holders)
		}
		late := backendtest.Acquire(t, b, exclusive("j"))
		time.Sleep(1500 * time.Millisecond) // longer than a lock wait
		late.StillWaits(t)
		conn.Do("COMMIT")
		backendtest.MustRelease(t, late.Hold(t))
	}
}
