//go:build testall

package mysql

import (
	"math"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

const year = 365 * 24 * time.Hour

// TestClockIsSet sets the server's clock a year forward and back while a lock is held, renewed and
// handed over. There are never two holders, and no waiter waits in vain.
func TestClockIsSet(t *testing.T) {
	t.Parallel()
	for _, options := range modes {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			server, clock := mysqltest.StartWithClock(t)
			address := server.URL("d") + "?" + options
			conn := server.Conn("d")
			told := func() string { return conn.One("SELECT YEAR(UTC_TIMESTAMP())") }
			before := told()
			clock.Set(year)
			if told() == before {
				t.Fatal("the clock cannot be set: the test would show nothing")
			}
			clock.Set(0)
			for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared} {
				name := string(mode.Kind)
				a, b := use(t, address), use(t, address)
				held := backendtest.MustAcquire(t, a, leaseOf(name, mode, time.Minute))
				waiter := backendtest.Wait(t, b, exclusive(name))
				last := held.Grant().Fence
				for _, ahead := range []time.Duration{year, 0, -year, 0, 2 * year, year / 2} {
					clock.Set(ahead)
					backendtest.MustBeBusy(t, a, exclusive(name))
					if _, err := held.Renew(t.Context()); err != nil {
						t.Fatal(err)
					}
					backendtest.MustBeBusy(t, a, exclusive(name))
					waiter.StillWaits(t)
				}
				backendtest.MustRelease(t, held)
				h := waiter.Hold(t)
				if h.Grant().Fence <= last {
					t.Errorf("fence %d after %d", h.Grant().Fence, last)
				}
				backendtest.MustRelease(t, h)
			}
		})
	}
}

// TestClockIsSetBackAfterACrash checks that the lease of a crashed holder does not last for a year.
func TestClockIsSetBackAfterACrash(t *testing.T) {
	t.Parallel()
	for _, options := range modes {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			server, clock := mysqltest.StartWithClock(t)
			address := server.URL("d") + "?" + options
			for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared} {
				name := string(mode.Kind)
				clock.Set(year)
				h := backendtest.MustAcquire(t, use(t, address), leaseOf(name, mode, time.Second))
				waiter := backendtest.Wait(t, use(t, address), exclusive(name))
				clock.Set(0)
				crash(h)
				backendtest.MustRelease(t, waiter.Hold(t))
				if options == "mode=pessimistic" {
					continue
				}
				clock.Set(year)
				backendtest.MustAcquire(t, use(t, address), backendtest.Detached(leaseOf(name, mode, time.Second), time.Second))
				clock.Set(0)
				backendtest.MustRelease(t, backendtest.MustAcquire(t, use(t, address), exclusive(name)))
			}
		})
	}
}

// TestClockIsSetAfterAKill checks that a waiter also waits on its own clock until the command of a
// killed transaction must be dead.
func TestClockIsSetAfterAKill(t *testing.T) {
	t.Parallel()
	server, clock := mysqltest.StartWithClock(t)
	address := server.URL("d") + "?mode=pessimistic"
	h := backendtest.MustAcquire(t, use(t, address), leaseOf("j", backendtest.Exclusive, 3*time.Second))
	waiter := backendtest.Wait(t, use(t, address), exclusive("j"))
	killed := time.Now()
	crash(h)
	conn := server.Conn("d")
	backendtest.Eventually(t, "the waiter has seen it", func() bool {
		return conn.One("SELECT expires < '9999-01-01' FROM dlock_lock WHERE name = 'j'") == "1"
	})
	clock.Set(year)
	next := waiter.Hold(t)
	if waited := time.Since(killed); waited < 3*time.Second {
		t.Errorf("the next holder came after %v", waited)
	}
	backendtest.MustRelease(t, next)
}

// TestZones checks that leases do not depend on the server's time zone, and may end after 2038.
func TestZones(t *testing.T) {
	t.Parallel()
	server, clock := mysqltest.StartWithClock(t, "--default-time-zone=+11:30")
	address := server.URL("d") + "?mode=table"
	for _, zone := range []string{"-12:00", "+13:00"} {
		server.Do("SET GLOBAL time_zone = '" + zone + "'")
		h := backendtest.MustAcquire(t, use(t, address), leaseOf("j", backendtest.Exclusive, time.Minute))
		left := backendtest.InspectOne(t, use(t, address), "j").Holders[0].Left
		if left <= 0 || left > time.Minute {
			t.Errorf("in %s %v are left", zone, left)
		}
		backendtest.MustRelease(t, h)
	}
	// A lease ends after the last second of a 32-bit time. The clock itself stays before it,
	// since MariaDB 10.11 crashes there: its timer thread calls a function that does not exist.
	clock.Set(time.Until(time.Unix(math.MaxInt32, 0)) - time.Hour)
	h := backendtest.MustAcquire(t, use(t, address), leaseOf("j", backendtest.Exclusive, 2*time.Hour))
	if lease, err := h.Renew(t.Context()); err != nil || lease.TTL <= time.Hour {
		t.Errorf("a lease beyond 2038: %+v, %v", lease, err)
	}
	if left := backendtest.InspectOne(t, use(t, address), "j").Holders[0].Left; left <= time.Hour || left > 2*time.Hour {
		t.Errorf("beyond 2038 %v are left", left)
	}
	backendtest.MustRelease(t, h)
}
