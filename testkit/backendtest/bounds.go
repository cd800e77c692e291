package backendtest

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
)

// leaseError is how much longer than the truth a lease may seem, since some services tell the time in whole seconds.
const leaseError = 2500 * time.Millisecond

// shorterTTLAddsNothing: a renewal makes a lease end one TTL from now, or when it would have ended anyway.
func shorterTTLAddsNothing(t *testing.T, e *env) {
	const age = leaseError + time.Second // at which a lease that began again shows
	long := e.acquire(t, Detached(Request("long", Exclusive), time.Hour))
	similar := e.acquire(t, Detached(Request("similar", Exclusive), 10*time.Minute))
	end := time.Now().Add(time.Hour)
	renew := func(name string, held backend.Hold, ttl, least, most time.Duration) {
		t.Helper()
		lease, err := renewPatiently(t, e.attach(t, name, held, ttl))
		if err != nil || lease.TTL < least || lease.TTL > most {
			t.Errorf("renewal of %q for %v: %v, %v; want %v to %v", name, ttl, lease.TTL, err, least, most)
		}
		if left := InspectOne(t, e.client(t), name).Holders[0].Left; left > most {
			t.Errorf("%v are left of %q after a renewal for %v, want at most %v", left, name, ttl, most)
		}
	}
	for _, ttl := range []time.Duration{time.Minute, 0} { // 0 must mean the minute
		time.Sleep(age)
		renew("long", long, ttl, time.Until(end)-Patience, time.Until(end)+leaseError)
	}
	const ttl = 10*time.Minute - age // more than is left, and less than the first TTL
	renew("similar", similar, ttl, ttl, ttl+leaseError)
	renew("similar", similar, 0, ttl, ttl+leaseError)
}

// expiredTokenIsRefused: a token is worthless once its lock is free, also if nobody has taken the lock since.
func expiredTokenIsRefused(t *testing.T, e *env) {
	b := e.client(t)
	holds := map[string]backend.Hold{}
	for _, name := range []string{"attach", "renew", "release", "revoke"} {
		holds[name] = MustAcquire(t, b, e.shortest(Request(name, Exclusive)))
	}
	kept := false // the service shows an expired holder for as long as the clocks of its servers may differ
	for name := range holds {
		Eventually(t, "the lease ends", func() bool {
			holders := InspectOne(t, b, name).Holders
			kept = len(holders) > 0
			return !kept || holders[0].Left < -leaseError
		})
	}
	want := backend.ErrLost
	if kept {
		want = nil
	}
	mustNotAttach(t, e, "attach", holds["attach"].Grant().Token, want)
	_, err := renewPatiently(t, holds["renew"])
	mustBe(t, "renew after the end of the lease", err, want)
	releaseMustBe(t, "release after the end of the lease", holds["release"], want)
	_, err = revokePatiently(t.Context(), b, "revoke", holds["revoke"].Grant().Token, false)
	mustBe(t, "revoke after the end of the lease", err, want)
}

// otherSlotsBesideWaitersAreBusy: only holders fix the number of slots.
func otherSlotsBesideWaitersAreBusy(t *testing.T, e *env) {
	h := e.acquire(t, Request("j", Exclusive))
	two := e.wait(t, Request("j", Slots(2)), 1)
	e.busy(t, Request("j", Slots(3)))
	three := e.wait(t, Request("j", Slots(3)), 2)
	e.cancel(t, two)
	MustRelease(t, h)
	h = three.Hold(t)
	e.wait(t, Request("j", Exclusive), 1)
	_, err := e.client(t).Acquire(t.Context(), NoWait(Request("j", Slots(2))))
	mustBe(t, "another number of slots beside a holder and a waiter", err, backend.ErrInvalid)
	MustRelease(t, h)
}

func damagedPeriodIsForgotten(t *testing.T, e *env) {
	b := e.client(t)
	s, h := b.(backend.PeriodStore), MustAcquire(t, b, run("one"))
	mustSwapPeriod(t, s, mustLoadPeriod(t, s, "j", ""), "garbage", true)
	mustEnd(t, h, &backend.Result{})
	mustLoadPeriod(t, s, "j", "garbage")
	if err := forgetPatiently(t, b.(backend.Forgetter), "j"); err != nil {
		t.Fatalf("forget: %v", err)
	}
	mustLoadPeriod(t, s, "j", "")
}
