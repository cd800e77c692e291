package record_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// TestVanished goes back to an earlier state while a holder renews its lease and another run waits.
func TestVanished(t *testing.T) {
	for _, backup := range []string{"empty", "free", "held", "waited for"} {
		for _, newcomerFirst := range []bool{false, true} {
			virtualtime.Test(t, func(t *testing.T) {
				s, backups := &memorytest.Server{}, map[string]string{}
				b := s.Open("")
				backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive()))
				backups["free"] = s.Text("", "j")
				h := backendtest.MustAcquire(t, b, exclusive())
				backups["held"] = s.Text("", "j")
				next := waitFor(t, b, 1)
				backups["waited for"] = s.Text("", "j")
				for range 6 {
					time.Sleep(10 * time.Second)
					if _, err := h.Renew(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				renewed := time.Now()
				if s.Wipe(); backup != "empty" {
					s.Put("", "j", backups[backup])
				}
				if newcomerFirst { // it cannot know of the holder, but must not hide the loss from the waiter
					backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive()))
				}
				time.Sleep(3 * time.Second)
				backendtest.MustBeBusy(t, b, exclusive())
				got := <-next
				if waited := time.Since(renewed); waited < 30*time.Second || waited > 35*time.Second || got.Grant().Fence <= h.Grant().Fence {
					t.Errorf("backup %q, newcomer %v: fencing token %d follows %d after %v", backup, newcomerFirst, got.Grant().Fence, h.Grant().Fence, waited)
				}
			})
		}
	}
}

// A waiter that creates the table would make a restore fail.
func TestDroppedTableIsLeftAlone(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s := &memorytest.Server{Table: true}
		backendtest.MustAcquire(t, s.Open(""), exclusive())
		next := waitFor(t, s.Open(""), 1)
		s.Wipe()
		time.Sleep(29 * time.Second)
		if stored := s.Text("", "j"); stored != "" {
			t.Errorf("the waiter has stored %s", stored)
		}
		backendtest.MustRelease(t, <-next)
	})
}

func TestHolderThatSurvivesARestoreCanRelease(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s := &memorytest.Server{}
		h := backendtest.MustAcquire(t, s.Open(""), backendtest.Detached(exclusive(), time.Hour))
		backup := s.Text("", "j")
		next := waitFor(t, s.Open(""), 1)
		s.Put("", "j", backup)
		time.Sleep(time.Minute)
		backendtest.MustRelease(t, h)
		if synctest.Wait(); len(next) == 0 {
			t.Error("the waiter does not get the released lock")
		}
	})
}

func TestDetachingADetachedLockIsNoRestore(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s := &memorytest.Server{}
		h := backendtest.MustAcquire(t, s.Open(""), backendtest.Detached(exclusive(), time.Hour))
		next, began := waitFor(t, s.Open(""), 1), time.Now()
		if err := h.(backend.Detacher).Detach(t.Context(), 5*time.Second, nil); err != nil {
			t.Fatal(err)
		}
		if <-next; time.Since(began) > 6*time.Second {
			t.Errorf("the waiter got the lock after %v", time.Since(began))
		}
	})
}

// Only the holder and the waiters ahead may have had the lock, so the waiter's own TTL does not count.
func TestLossCostsOnlyTheTTLOfOthers(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s := &memorytest.Server{}
		backendtest.MustAcquire(t, s.Open(""), exclusive())
		time.Sleep(time.Second) // see waitFor
		req := exclusive()
		req.TTL = time.Hour
		req.Waiting = func(backend.Wait) error { s.Wipe(); return nil }
		began := time.Now()
		backendtest.MustAcquire(t, s.Open(""), req)
		if waited := time.Since(began); waited < 30*time.Second || waited > 35*time.Second {
			t.Errorf("the waiter got the lock after %v", waited)
		}
	})
}
