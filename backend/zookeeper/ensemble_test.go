//go:build testall

package zookeeper_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/renew"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/zktest"
)

// keep renews a lock as dlock run does.
func keep(t *testing.T, h backend.Hold) *renew.Keeper {
	k := renew.Keep(h, h.Grant().Lease, renew.Config{Lost: backend.Lost(h)})
	t.Cleanup(func() { k.Stop() })
	return k
}

// awaitRenewals returns just after the nth renewal, or returns why the lease was lost.
func awaitRenewals(t *testing.T, k *renew.Keeper, n int) (lost error) {
	t.Helper()
	for i := 0; i < n && lost == nil; i++ {
		last := k.Lease().Sent
		backendtest.Eventually(t, "a renewal", func() bool {
			select {
			case loss := <-k.Lost():
				lost = loss.Err
				return true
			default:
				return k.Lease().Sent > last
			}
		})
	}
	return lost
}

// TestFollowerCutOffFromItsLeader cuts a follower off. It still answers its clients for syncLimit ticks, here
// 20 s. The lease of a holder that is connected to it must end before the leader lets the next one in.
func TestFollowerCutOffFromItsLeader(t *testing.T) {
	t.Parallel()
	ensembles, rounds := 1, 2
	if integration.Full() {
		ensembles, rounds = 2, 50 // a round mostly waits, so two ensembles halve the time
	}
	var all sync.WaitGroup // subtests with t.Parallel would start only after all other tests
	for range ensembles {
		all.Go(func() { t.Run("ensemble", func(t *testing.T) { cutFollowerOff(t, rounds) }) })
	}
	all.Wait()
}

func cutFollowerOff(t *testing.T, rounds int) {
	e := zktest.StartCuttable(t, 3, "syncLimit=40", "tickTime=500")
	leader, follower := e.Leader(t), e.Follower(t)
	direct := dial(t, leader.URL()+"/x")
	const ttl = 10 * time.Second
	for range rounds {
		h := backendtest.MustAcquire(t, dial(t, follower.URL()+"/x"), exclusive(ttl))
		k := keep(t, h)
		next := backendtest.Wait(t, direct, exclusive(ttl))
		if err := awaitRenewals(t, k, 3); err != nil { // a write that reaches the leader just before the cut is the hardest case
			t.Fatalf("the lease ended before the cut: %v", err)
		}
		e.Cut(follower, leader)
		second := next.Hold(t)
		now := boottime.Now()
		if follower.Mode() != "follower" {
			t.Fatal("the follower has noticed: the test shows nothing")
		}
		loss := backendtest.Receive(t, k.Lost(), "the loss")
		if loss.End > now {
			t.Errorf("ttl %v: the next one got in %v before the deadline", ttl, loss.End.Sub(now))
		}
		t.Logf("ttl %v: the deadline was %v before the next one got in", ttl, now.Sub(loss.End))
		e.Mend(follower, leader)
		backendtest.Eventually(t, "the follower is back", func() bool { return follower.Mode() == "follower" })
		backendtest.MustRelease(t, second)
		if err := h.Release(t.Context(), nil); !errors.Is(err, backend.ErrLost) {
			t.Errorf("release of what was lost: %v", err)
		}
	}
	staleHolderIsNotReported(t, direct, dial(t, follower.URL()+"/x"), func() { e.Cut(follower, leader) })
}

// staleHolderIsNotReported releases a lock that a follower still shows as held. A run that found it busy would be skipped.
func staleHolderIsNotReported(t *testing.T, leader, follower backend.Backend, cut func()) {
	h := backendtest.MustAcquire(t, leader, exclusive(time.Minute))
	for _, name := range []string{"a", "b", "c", "d"} { // the next request shares one of their sessions, so it needs no leader
		other := exclusive(time.Minute)
		other.Name = name
		backendtest.MustAcquire(t, follower, other)
	}
	cut()
	backendtest.MustRelease(t, h)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := follower.Acquire(ctx, backendtest.NoWait(exclusive(time.Minute))); err == nil || errors.As(err, new(*backend.BusyError)) {
		t.Errorf("got %v, want no answer", err)
	}
}

// TestVersionsLeaderDies checks that holders, waiters and detached locks survive an election.
func TestVersionsLeaderDies(t *testing.T) {
	t.Parallel()
	e := zktest.StartEnsemble(t, 3)
	leader := e.Leader(t)
	b := func() backend.Backend { return dial(t, e.URL()+"/x") }
	h := backendtest.MustAcquire(t, b(), exclusive(time.Minute))
	k := keep(t, h)
	next := backendtest.Wait(t, b(), exclusive(time.Minute))
	ttl := 4 * time.Second
	req := backendtest.Detached(exclusive(ttl), ttl)
	req.Name = "detached"
	d := backendtest.MustAcquire(t, b(), req)
	req = exclusive(time.Minute)
	req.Name = "detached"
	behind := backendtest.Wait(t, b(), req)
	unwatched := backendtest.NoWait(backendtest.Request("unwatched", backendtest.Exclusive))
	backendtest.MustAcquire(t, b(), backendtest.Detached(backendtest.Request(unwatched.Name, backendtest.Exclusive), time.Second))

	leader.Kill()
	before := k.Lease()
	backendtest.Eventually(t, "a renewal", func() bool {
		select {
		case loss := <-k.Lost():
			t.Fatalf("lost: %+v", loss)
		default:
		}
		return k.Lease().Sent > before.Sent && e.Leader(t) != leader
	})
	next.StillWaits(t)
	// The new leader has another clock, so the waiter waits for a full lease after the election.
	second := behind.Hold(t)
	if early := d.Grant().Lease.Deadline().Sub(boottime.Now()); early > 0 {
		t.Errorf("a detached lock was deleted %v before its deadline", early)
	}
	backendtest.MustRelease(t, second)
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, next.Hold(t))
	cron := b()
	backendtest.Eventually(t, "a lease of the old leader ends although nobody waits", func() bool {
		_, err := cron.Acquire(t.Context(), unwatched)
		return err == nil
	})
}
