package backendtest

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// faults lists the tests that need access to the data or the connections of the service.
func (s Service) faults(l backend.Limits) (tests []test) {
	if s.Wipe != nil {
		tests = append(tests,
			test{"a waiter honours a lease that vanished", vanishedLease, nil},
			test{"fencing tokens grow after a wipe", fenceAfterWipe, nil})
	}
	hasLeasesInLine := !l.Unordered && !l.NoDeadline
	if s.Wipe != nil && hasLeasesInLine && s.mayTakeLong() {
		tests = append(tests, test{"a waiter honours the longer lease of the waiter ahead", vanishedAfterHandOver, nil})
	}
	if s.DialVia != nil {
		tests = append(tests,
			test{"a lease counts from the request", leaseCountsFromRequest, nil},
			test{"a hold has one fencing token after a lost reply", lostReplyKeepsOneFence, nil})
	}
	if s.DialVia != nil {
		tests = append(tests, test{"slow is not down", slowIsNotDown, nil})
	}
	if s.DialVia != nil && !l.EndsWithConnection {
		tests = append(tests, test{"a renewal leaves silent connections", renewalLeavesSilentConnections, nil})
	}
	if s.DialVia != nil && usesHTTP(l) {
		tests = append(tests, test{"a queued renewal is not repeated", queuedRenewalIsNotRepeated, nil})
	}
	if s.Newer != nil {
		tests = append(tests, test{"a newer format is refused and left alone", newerFormat, nil})
	}
	return tests
}

func zeroTTL(t *testing.T, e *env) {
	for _, owned := range e.owned() {
		req := owned.apply(NoWait(Request(owned.name, Exclusive)))
		req.TTL = 0
		h, err := e.client(t).Acquire(t.Context(), req)
		if err == nil && e.limits.NoDeadline && !req.Detached { // the kernel keeps this lock
			e.busy(t, Request(req.Name, Exclusive))
			MustRelease(t, h)
			continue
		}
		mustBe(t, "a TTL of 0", err, backend.ErrInvalid)
	}
}

func markersAreNoTokens(t *testing.T, e *env) {
	b := e.client(t)
	for _, mode := range []backend.Mode{Exclusive, Shared, Slots(2)} {
		if !e.supports(mode) {
			continue
		}
		h := e.acquire(t, Request("j", mode))
		for _, marker := range []string{"dlock:shared", "dlock:slots", "dlock:slots:2", "dlock:", "shared"} {
			if _, err := b.Attach(t.Context(), "j", marker, 0); err == nil {
				t.Errorf("%v: %q is accepted as a token", mode, marker)
			}
			if _, err := b.Revoke(t.Context(), "j", marker, true); err == nil {
				t.Errorf("%v: %q can be revoked", mode, marker)
			}
		}
		e.busy(t, Request("j", Exclusive))
		MustRelease(t, h)
	}
}

// vanishedLease renews the lease after the waiter has seen it. A busy machine can only delay the waiter.
func vanishedLease(t *testing.T, e *env) {
	req := Request("j", Exclusive)
	req.TTL = max(e.limits.MinTTL, 6*time.Second)
	if e.limits.NoDeadline {
		req = Detached(req, req.TTL)
	}
	holder := e.Dial(e.namespace)
	h := MustAcquire(t, holder, req)
	stopRenewing := keepRenewing(t, h)
	next := Request("j", Exclusive)
	next.TTL = req.TTL
	w := e.wait(t, next, 1)
	stopRenewing()
	wipeUnder(t, e, holder, h, w)
}

// keepRenewing keeps a short lease alive while a test gets ready. The test's next use of h shows whether that worked.
func keepRenewing(t *testing.T, h backend.Hold) (stop func()) {
	stopped := make(chan struct{})
	var renewals sync.WaitGroup
	renewals.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(500 * time.Millisecond):
				_, _ = h.Renew(t.Context())
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(stopped)
		renewals.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// wipeUnder checks that w gets the lock only after the deadline of h, which belongs to the client holder.
func wipeUnder(t *testing.T, e *env, holder backend.Backend, h backend.Hold, w *Waiter) {
	t.Helper()
	lease, err := renewPatiently(t, h)
	if err != nil {
		t.Fatalf("renew: %v", err)
	}
	e.Wipe()
	// At its deadline, the holder gives up. That frees what belongs to its connection.
	time.AfterFunc(lease.Deadline().Sub(boottime.Now()), func() { _ = holder.Close() })
	got := w.Hold(t)
	if early := lease.Deadline().Sub(boottime.Now()); early > 0 {
		t.Errorf("the waiter got the lock %v before the holder's deadline", early)
	}
	if got.Grant().Fence <= h.Grant().Fence {
		t.Errorf("fencing token %d after %d", got.Grant().Fence, h.Grant().Fence)
	}
	MustRelease(t, got)
}

// vanishedAfterHandOver wipes the lock before the last waiter has had a reason to look at the new holder.
func vanishedAfterHandOver(t *testing.T, e *env) {
	withTTL := func(name string, more time.Duration) backend.Request {
		req := Request(name, Exclusive)
		req.TTL = max(e.limits.MinTTL, 6*time.Second) + more
		return req
	}
	untilInOrder(t, func(name string) bool {
		first, second := e.acquire(t, withTTL(name, 0)), e.Dial(e.namespace)
		stopRenewing := keepRenewing(t, first)
		ahead := Wait(t, second, withTTL(name, 5*time.Second))
		e.inQueue(t, name, 1)
		last := e.wait(t, withTTL(name, 0), 2)
		stopRenewing()
		if !getsItFirst(t, first, ahead, last) {
			_ = second.Close()
			return false
		}
		wipeUnder(t, e, second, ahead.Hold(t), last)
		return true
	})
}

func fenceAfterWipe(t *testing.T, e *env) {
	req := func() backend.Request {
		r := Request("j", Exclusive)
		r.TTL = max(e.limits.MinTTL, 6*time.Second) // a service that notices the wipe may wait for one TTL
		return r
	}
	e.free(t, req())
	before := e.acquire(t, req())
	MustRelease(t, before)
	e.Wipe()
	after := e.acquire(t, req())
	if after.Grant().Fence <= before.Grant().Fence {
		t.Errorf("fencing token %d after %d", after.Grant().Fence, before.Grant().Fence)
	}
	MustRelease(t, after)
}

func newerFormat(t *testing.T, e *env) {
	ways := e.owned()
	e.acquire(t, ways[len(ways)-1].apply(Request("j", Exclusive)))
	defer MustRelease(t, e.acquire(t, Request("k", Exclusive)))
	e.Newer("j")
	b := e.client(t)
	for range 2 { // the first round must have changed nothing
		_, err := b.Acquire(t.Context(), NoWait(Request("j", Exclusive)))
		if _, busy := errors.AsType[*backend.BusyError](err); !busy {
			mustBe(t, "acquire", err, backend.ErrNewerFormat)
		}
		if f, ok := b.(backend.Forgetter); ok && f.Forget(t.Context(), "j") == nil {
			t.Error("the lock was forgotten")
		}
		list, err := inspectPatiently(t.Context(), b)
		if err != nil || len(list) != 2 {
			t.Fatalf("inspect of all: %+v, %v; want both locks", list, err)
		}
		for _, s := range list {
			if errors.Is(s.Err, backend.ErrNewerFormat) != (s.Name == "j") {
				t.Errorf("inspect of %q: %v", s.Name, s.Err)
			}
		}
	}
}
