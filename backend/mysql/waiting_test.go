//go:build testall

package mysql

import (
	"context"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/relay"
)

// few is the number of statements that a waiter may send in three seconds.
const few = 60

// mustRest fails if a waiter polls the server.
func mustRest(t *testing.T, b *Backend) {
	t.Helper()
	before, err := b.Requests(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Second)
	after, err := b.Requests(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if n := after - before; n > few {
		t.Errorf("%d statements in 3 s from a waiter", n)
	}
}

// mustWake fails if a waiter gets the lock at its next look or when a lease ends, and not at the release.
func mustWake(t *testing.T, w *backendtest.Waiter, ttl time.Duration) {
	t.Helper()
	began := time.Now()
	h := w.Hold(t)
	if waited := time.Since(began); waited > min(ttl/3, longSleep/2) {
		t.Errorf("the waiter noticed the release after %v", waited)
	}
	backendtest.MustRelease(t, h)
}

// TestSlotOfHolderThatReconnected checks that the release of such a holder wakes a waiter.
func TestSlotOfHolderThatReconnected(t *testing.T) {
	t.Parallel()
	const ttl = 30 * time.Second
	server := mysqltest.Start(t)
	r := relay.New(t, server.Addr())
	slots := leaseOf("j", backendtest.Slots(2), ttl)
	again := func() backend.Request { return leaseOf("j", slots.Mode, ttl) }
	a := backendtest.MustAcquire(t, use(t, through(r.Addr(), "mode=table")), slots)
	near := use(t, server.URL("d"))
	other := backendtest.MustAcquire(t, near, again())
	w := backendtest.Wait(t, use(t, server.URL("d")), again())
	time.Sleep(500 * time.Millisecond) // until it waits for them
	r.Cut()
	mustRest(t, near)
	if _, err := a.Renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * shortSleep)
	backendtest.MustRelease(t, a)
	mustWake(t, w, ttl)
	backendtest.MustRelease(t, other)
}

// TestSlotsWithAndWithoutProcesses checks that a waiter notices each release, whether dlock run or
// dlock acquire took the slot.
func TestSlotsWithAndWithoutProcesses(t *testing.T) {
	t.Parallel()
	const ttl = 30 * time.Second
	server := mysqltest.Start(t)
	b, waits := use(t, server.URL("d")), use(t, server.URL("d"))
	request := func() backend.Request { return leaseOf("j", backendtest.Slots(3), ttl) }
	holds := []backend.Hold{
		backendtest.MustAcquire(t, b, backendtest.Detached(request(), ttl)),
		backendtest.MustAcquire(t, b, request()), backendtest.MustAcquire(t, b, request()),
	}
	for len(holds) > 0 {
		w := backendtest.Wait(t, waits, request())
		mustRest(t, b)
		last := len(holds) - 1
		backendtest.MustRelease(t, holds[last])
		holds = holds[:last]
		h := w.Hold(t)
		backendtest.MustRelease(t, h)
		if len(holds) > 0 { // all slots are taken again for the next round
			full := backendtest.MustAcquire(t, b, request())
			t.Cleanup(func() { _ = full.Release(context.Background(), nil) })
		}
	}
}

// TestWriterBehindReadersThatReconnected checks that an exclusive waiter does not poll then.
func TestWriterBehindReadersThatReconnected(t *testing.T) {
	t.Parallel()
	const ttl = 30 * time.Second
	server := mysqltest.Start(t)
	r := relay.New(t, server.Addr())
	far, near := use(t, through(r.Addr(), "mode=table")), use(t, server.URL("d"))
	readers := []backend.Hold{
		backendtest.MustAcquire(t, far, leaseOf("j", backendtest.Shared, ttl)),
		backendtest.MustAcquire(t, far, leaseOf("j", backendtest.Shared, ttl)),
	}
	w := backendtest.Wait(t, near, leaseOf("j", backendtest.Exclusive, ttl))
	time.Sleep(500 * time.Millisecond) // until it waits for them
	r.Cut()
	for _, h := range readers {
		backendtest.Eventually(t, "a renewal", func() bool { // the first may still use the old connection
			_, err := h.Renew(t.Context())
			return err == nil
		})
	}
	mustRest(t, near)
	for _, h := range readers {
		backendtest.MustRelease(t, h)
	}
	mustWake(t, w, ttl)
}

// TestLateWake wakes the first waiter at any moment, also while it takes the lock. It must not lose its place: the next
// waiter would find a holder without a connection, and wait for the TTL.
func TestLateWake(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	address := server.URL("d") + "?mode=pessimistic"
	holder, one, other, conn := use(t, address), use(t, address), use(t, address), server.Conn("d")
	queueLock := holder.lockID("j").queueLock
	for range 20 {
		h := backendtest.MustAcquire(t, holder, exclusive("j"))
		first := backendtest.Wait(t, one, exclusive("j"))
		backendtest.Eventually(t, "the first waits", func() bool { return one.standing(t, "j") == 1 })
		second := backendtest.Wait(t, other, exclusive("j"))
		backendtest.Eventually(t, "the second waits", func() bool { return one.standing(t, "j") == 2 })
		backendtest.MustRelease(t, h)
		for range 10 {
			_ = conn.Try("KILL QUERY " + conn.One("SELECT IFNULL(IS_USED_LOCK('"+queueLock+"'), 0)"))
		}
		h = first.Hold(t)
		second.StillWaits(t)
		backendtest.MustRelease(t, h)
		backendtest.MustRelease(t, second.Hold(t))
	}
}

// TestWaiterEndsNoStranger checks that a waiter that gives up does not close the connection of another
// client, since a restarted server uses the same connection IDs again.
func TestWaiterEndsNoStranger(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	k := keep(t, use(t, server.URL("d")), leaseOf("j", backendtest.Exclusive, time.Minute))
	defer k.Stop()
	for range 40 { // so that no other client of this test gets its ID after the restart
		server.Conn("d")
	}
	w := backendtest.Wait(t, use(t, server.URL("d")), exclusive("j"))
	backendtest.Eventually(t, "it waits", func() bool {
		return len(backendtest.InspectOne(t, use(t, server.URL("d")), "j").Waiters) == 1
	})
	const waiting = "SELECT ID FROM information_schema.PROCESSLIST WHERE INFO LIKE '%GET_LOCK%' AND ID <> CONNECTION_ID()"
	number := server.Conn("d").Number(waiting)
	time.Sleep(2 * time.Second) // the server counts its uptime in seconds
	for strangers := 0; strangers == 0; {
		server.Restart()
		for id := 0; id < number; {
			c := server.Conn("d")
			if id = c.Number("SELECT CONNECTION_ID()"); id == number {
				strangers++
				defer func() {
					if c.Number("SELECT 1") != 1 {
						t.Error("the connection is gone")
					}
				}()
			}
		}
	}
	w.Cancel(context.Canceled)
	if _, err := w.Result(t); err == nil {
		t.Error("it got the lock")
	}
}
