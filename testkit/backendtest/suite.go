// Package backendtest contains the tests that every lock service must pass, and helpers for the
// tests of a single service.
//
// Each test uses several clients, like separate processes. Tests wait
// until something happens, and fail after Patience.
package backendtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/integration"
)

// Service is an empty lock service.
type Service struct {
	// Dial returns a new client for a namespace, as another process would use it. The suite
	// closes the client.
	Dial func(namespace string) backend.Backend

	// DialVia returns a new client that connects to via(addr) instead of each server's own host:port. It is nil if the
	// service needs no network.
	DialVia func(via func(addr string) string) backend.Backend

	// InLine waits until the order of the first n waiters is final. It is nil if the order is
	// final as soon as Inspect shows a waiter.
	InLine func(name string, n int)

	// Crash makes the service believe that the holder's process has died. It is nil if it is
	// enough to stop the renewals.
	Crash func(b backend.Backend, h backend.Hold)

	// Wipe removes all stored data of this service behind the back of its clients, as a restore of an empty backup
	// or a restart without persistence does.
	Wipe func()

	// Newer changes what is stored about a held lock, in the namespace of Run, as if a later release with a
	// higher format version had written it.
	Newer func(name string)

	// SlowTogether is set if the service delays the second of two simultaneous writes to a lock by a second or more.
	// Two waiters then cannot leave its queue together.
	SlowTogether bool

	// Fallback is the shortest time after which a waiter looks at the lock although nobody has woken it. It is zero if
	// that takes longer than Patience, or if waiters always poll.
	Fallback time.Duration

	// Bubble runs a test in virtual time, as synctest.Test does. It is nil if the service needs sockets or files.
	Bubble func(*testing.T, func(*testing.T))
}

// mayTakeLong reports whether the suite has time for its slowest tests. "make test" only runs them in virtual time.
func (s Service) mayTakeLong() bool { return integration.All || s.Bubble != nil }

// Run runs the tests of the suite in parallel, each with a fresh service, and with locks in
// namespace where the test is not about namespaces.
func Run(t *testing.T, namespace string, fresh func(t *testing.T) Service) {
	first := &env{Service: fresh(t), namespace: namespace}
	limits := first.client(t).Limits()
	for _, test := range append(conformance(limits), first.faults(limits)...) {
		t.Run(test.name, func(t *testing.T) {
			if first.Bubble != nil {
				first.Bubble(t, func(t *testing.T) { test.run(t, &env{Service: fresh(t), namespace: namespace, limits: limits}) })
				return
			}
			e := &env{Service: fresh(t), namespace: namespace, limits: limits}
			t.Parallel() // after fresh, which need not be safe for concurrent use
			test.run(t, e)
		})
	}
}

type test struct {
	name string
	run  func(t *testing.T, e *env)
	uses []backend.Kind // modes that the service must support
}

// queue marks tests for services that know the order of waiters.
const queue backend.Kind = "queue"

// conformance lists the tests for a service with these limits.
func conformance(limits backend.Limits) []test {
	const shared, slots = backend.Shared, backend.Slots
	needs := func(kinds ...backend.Kind) []backend.Kind { return kinds }
	tests := []test{
		{"limits make sense", limitsMakeSense, nil},
		{"impossible requests are refused", impossibleRequestsAreRefused, nil},
		{"unsupported modes are refused", unsupportedModesAreRefused, nil},
		{"modes exclude each other", modesExcludeEachOther, nil},
		{"another number of slots is an error", otherSlotsAreAnError, needs(slots)},
		{"another number of slots is an error in the queue", otherSlotsAreAnErrorInLine, needs(slots, queue)},
		{"another number of slots beside waiters is busy", otherSlotsBesideWaitersAreBusy, needs(slots, queue)},
		{"a repeated request changes nothing", repeatedRequest, nil},
		{"a second release is a loss", secondRelease, nil},
		{"fencing tokens grow", fencesGrow, nil},
		{"a lease fits its request", leases, nil},
		{"first come, first served", waitersGetInInOrder, needs(queue)},
		{"an exclusive waiter is not starved by shared holders", writerIsNotStarved, needs(shared, queue)},
		{"adjacent waiters of one mode get the lock together", readersEnterTogether, needs(shared, slots, queue)},
		{"a slots waiter waits for any holder", slotsWaitForAnyHolder, needs(slots)},
		{"a release wakes the waiter", releaseWakesWaiter, nil},
		{"no-wait is busy at once", noWaitIsBusyAtOnce, nil},
		{"a wait is announced", waitingIsReportedOnce, nil},
		{"a refused wait leaves nothing", refusedWait, nil},
		{"a cancelled waiter leaves nothing", cancelledWaiter, nil},
		{"waiters that leave together leave nothing", waitersLeaveTogether, nil},
		{"closing a backend ends its waits", closeEndsWaits, nil},
		{"a cancelled first waiter blocks nobody", cancelledHead, needs(shared, queue)},
		{"many waiters, one at a time", manyContenders, nil},
		{"many waiters for slots", manyContendersForSlots, needs(slots)},
		{"the last run is remembered", lastRun, nil},
		{"a crashed run is remembered", crashedRun, nil},
		{"the last success is remembered", lastSuccess, needs(shared)},
		{"revoked runs are marked", revokeRun, nil},
		{"runs are revoked now, or not at all", revokeRunNow, nil},
		{"a lock that was revoked now can be forgotten", forgetAfterRevokeNow, nil},
		{"revocation finds one holder", revokeFindsOne, needs(shared)},
		{"inspect shows holders", inspectHolders, nil},
		{"inspect shows waiters in order", inspectWaiters, needs(shared, slots, queue)},
		{"inspect knows free locks", inspectFree, nil},
		{"inspect lists what is held", inspectLists, nil},
		{"attach refuses runs and strangers", attachRefuses, nil},
		{"names never meet", namesNeverMeet, nil},
		{"namespaces never meet", namespacesNeverMeet, nil},
		{"an unused lock can be forgotten", forgetUnused, nil},
		{"forgetting removes the period, and fencing tokens still grow", forgetKeepsFence, nil},
		{"a lease without a length is refused", zeroTTL, nil},
		{"a marker is not a token", markersAreNoTokens, nil},
		{"a period is stored apart from the last run", periodIsStored, nil},
		{"a lock that only has a period is listed, however long its name", periodAloneIsListed, nil},
		{"one of several swaps of a period wins", periodSwapsExclude, nil},
		{"a period that is kept stays so until it's forgotten", keptPeriodStaysKept, nil},
		{"forgetting removes a damaged period", damagedPeriodIsForgotten, nil},
		{"an unknown exit code is stored", unknownExitCode, nil},
		{"the holder learns who revoked it", revokerIsNamed, nil},
		{"the place of a lock is known", lockIsLocated, nil},
	}
	if limits.NoDetached != "" {
		tests = append(tests, test{"detached locks are refused", detachedIsRefused, nil})
	} else {
		tests = append(tests,
			test{"detached locks expire for waiters", detachedEnds, nil},
			test{"detached locks are renewed from anywhere", detachedIsRenewed, nil},
			test{"a shorter TTL adds nothing to a longer lease", shorterTTLAddsNothing, nil},
			test{"an expired token is refused", expiredTokenIsRefused, nil},
			test{"detached locks are released from anywhere", detachedIsReleased, nil},
			test{"detached locks are revoked at once", detachedIsRevoked, nil},
			test{"a run can be detached", runIsDetached, nil},
			test{"a detached run expires for waiters", detachedRunEnds, nil},
		)
	}
	return slices.DeleteFunc(tests, func(t test) bool {
		return slices.ContainsFunc(t.uses, func(k backend.Kind) bool {
			if k == queue {
				return limits.Unordered
			}
			return !slices.Contains(limits.Modes, k)
		})
	})
}

// env is what one test works with.
type env struct {
	Service
	namespace string
	limits    backend.Limits
}

// subtest is t.Run, which a bubble does not allow.
func (e *env) subtest(t *testing.T, name string, f func(*testing.T)) {
	if e.Bubble == nil {
		t.Run(name, f)
		return
	}
	t.Log(name)
	f(t)
}

// client dials one more client.
func (e *env) client(t *testing.T) backend.Backend { return e.clientIn(t, e.namespace) }

func (e *env) clientIn(t *testing.T, namespace string) backend.Backend {
	b := e.Dial(namespace)
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return b
}

// acquire takes a lock through a client of its own.
func (e *env) acquire(t *testing.T, req backend.Request) backend.Hold {
	t.Helper()
	return MustAcquire(t, e.client(t), req)
}

// busy looks at a busy lock through a client of its own.
func (e *env) busy(t *testing.T, req backend.Request) *backend.BusyError {
	t.Helper()
	return MustBeBusy(t, e.client(t), req)
}

// free takes a lock that must be free, and gives it back.
func (e *env) free(t *testing.T, req backend.Request) {
	t.Helper()
	MustRelease(t, e.acquire(t, NoWait(req)))
}

// wait starts to wait through a client of its own, and returns once n are in line.
func (e *env) wait(t *testing.T, req backend.Request, n int) *Waiter {
	t.Helper()
	w := Wait(t, e.client(t), req)
	e.inQueue(t, req.Name, n)
	return w
}

// supports reports whether the service has all these modes.
func (e *env) supports(modes ...backend.Mode) bool {
	return !slices.ContainsFunc(modes, func(m backend.Mode) bool { return !slices.Contains(e.limits.Modes, m.Kind) })
}

// ahead returns how many waiters the service reports if there are n.
func (e *env) ahead(n int) int {
	if e.limits.Unordered {
		return 0
	}
	return n
}

// inQueue waits until n wait for the lock.
func (e *env) inQueue(t *testing.T, name string, n int) {
	t.Helper()
	if e.limits.Unordered {
		return // Wait has seen that the request waits
	}
	b := e.client(t)
	Eventually(t, "the waiters are in the queue", func() bool { return len(InspectOne(t, b, name).Waiters) == n })
	if e.InLine != nil {
		e.InLine(name, n)
	}
}

// shortest is a lease that ends soon.
func (e *env) shortest(req backend.Request) backend.Request { return Detached(req, e.limits.MinTTL) }

// owned lists the ways in which a hold is owned.
func (e *env) owned() []ownership {
	run := ownership{"run", func(r backend.Request) backend.Request { return r }}
	detached := ownership{"detached", func(r backend.Request) backend.Request { return Detached(r, r.TTL) }}
	if e.limits.NoDetached != "" {
		return []ownership{run}
	}
	return []ownership{run, detached}
}

type ownership struct {
	name  string
	apply func(backend.Request) backend.Request
}

// Finds wants the checks of a service to find something: of that level, under that
// name, in these words.
func Finds(t *testing.T, b backend.Backend, ttl time.Duration, level backend.Level, name, words string) {
	t.Helper()
	checks := b.(backend.Checker).Check(t.Context(), ttl)
	for _, c := range checks {
		if c.Name == name && c.Level == level && strings.Contains(c.Text, words) {
			if level != backend.OK && c.Hint == "" {
				t.Errorf("%+v does not say what to do", c)
			}
			return
		}
	}
	t.Errorf("want %s: %s: … %s …; found %+v", level, name, words, checks)
}
