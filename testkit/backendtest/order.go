package backendtest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
)

// shortestTurn is the time after which some services let others overtake a waiter that hasn't taken the free lock, because
// it may have crashed (docs/how-it-works.md). A paused server has the same effect.
const shortestTurn = time.Second

func wasSlow(began time.Time) bool { return time.Since(began) >= shortestTurn }

// untilInOrder repeats a test with a new lock until try returns true. try returns false if a waiter has lost its place while
// the server was slow, which proves nothing either way.
func untilInOrder(t *testing.T, try func(name string) bool) {
	t.Helper()
	Eventually(t, "the waiters keep their order", func() bool { return try(uuid.NewString()) })
}

// keepsOrder waits until all of next have their answers, or until they have lost their place. It fails the test if they lose
// it within shortestTurn from the beginning of the hand-over.
func keepsOrder(t *testing.T, began time.Time, next []*Waiter, isOvertaken func() bool) bool {
	t.Helper()
	stillWaits := func(w *Waiter) bool { return !w.hasAnswer() }
	Eventually(t, "a waiter's turn", func() bool { return !slices.ContainsFunc(next, stillWaits) || isOvertaken() })
	inOrder := !slices.ContainsFunc(next, stillWaits)
	if !inOrder && !wasSlow(began) {
		t.Fatal("a waiter has overtaken another")
	}
	return inOrder
}

// getsItFirst releases h, and reports whether next gets the lock before the later waiters, which it excludes.
func getsItFirst(t *testing.T, h backend.Hold, next *Waiter, later ...*Waiter) bool {
	t.Helper()
	began := time.Now()
	MustRelease(t, h)
	if !keepsOrder(t, began, []*Waiter{next}, func() bool { return slices.ContainsFunc(later, (*Waiter).hasAnswer) }) {
		return false
	}
	for _, w := range later {
		w.StillWaits(t)
	}
	return true
}

// readersGoFirst calls makeRoom, and reports whether all readers get the lock before the writer behind them. A reader that loses
// its place waits for ever, if the writer waits for another reader.
func (e *env) readersGoFirst(t *testing.T, name string, makeRoom func(), readers []*Waiter, writer *Waiter) bool {
	t.Helper()
	b, began := e.client(t), time.Now()
	makeRoom()
	inOrder := keepsOrder(t, began, readers, func() bool {
		listed := InspectOne(t, b, name).Waiters
		return writer.hasAnswer() || (len(listed) > 1 && listed[len(listed)-1].Mode != Exclusive)
	})
	if inOrder {
		writer.StillWaits(t)
	}
	return inOrder
}

// releaseInAnyOrder releases the lock once for each waiter, whichever gets it first.
func releaseInAnyOrder(t *testing.T, waiters ...*Waiter) {
	t.Helper()
	for len(waiters) > 0 {
		Eventually(t, "a waiter's turn", func() bool { return slices.ContainsFunc(waiters, (*Waiter).hasAnswer) })
		i := slices.IndexFunc(waiters, (*Waiter).hasAnswer)
		MustRelease(t, waiters[i].Hold(t))
		waiters = slices.Concat(waiters[:i], waiters[i+1:])
	}
}

func waitersGetInInOrder(t *testing.T, e *env) {
	untilInOrder(t, func(name string) bool {
		h := e.acquire(t, Request(name, Exclusive))
		var waiters []*Waiter
		for i := range 5 {
			waiters = append(waiters, e.wait(t, Request(name, Exclusive), i+1))
		}
		for i, next := range waiters {
			if !getsItFirst(t, h, next, waiters[i+1:]...) {
				return false
			}
			h = next.Hold(t)
		}
		MustRelease(t, h)
		return true
	})
}

func writerIsNotStarved(t *testing.T, e *env) {
	untilInOrder(t, func(name string) bool {
		reader := e.acquire(t, Request(name, Shared))
		b, began := e.client(t), time.Now()
		writer := e.wait(t, Request(name, Exclusive), 1)
		_, err := acquireOrWithdraw(t.Context(), b, NoWait(Request(name, Shared)))
		later := Acquire(t, e.client(t), Request(name, Shared))
		Eventually(t, "a reader waits or has the lock", func() bool { return later.hasAnswer() || len(InspectOne(t, b, name).Waiters) == 2 })
		if (err == nil || later.hasAnswer()) && wasSlow(began) {
			return false
		}
		if !errors.As(err, new(*backend.BusyError)) {
			t.Fatalf("a reader beside a waiting writer: %v, want busy", err)
		}
		later.StillWaits(t)
		e.inQueue(t, name, 2)
		if !getsItFirst(t, reader, writer, later) {
			return false
		}
		MustRelease(t, writer.Hold(t))
		MustRelease(t, later.Hold(t))
		return true
	})
}

func readersEnterTogether(t *testing.T, e *env) {
	for _, mode := range []backend.Mode{Shared, Slots(3)} {
		untilInOrder(t, func(name string) bool {
			h := e.acquire(t, Request(name, Exclusive))
			var waiters []*Waiter
			for i := range 3 {
				waiters = append(waiters, e.wait(t, Request(name, mode), i+1))
			}
			last := e.wait(t, Request(name, Exclusive), 4)
			if !e.readersGoFirst(t, name, func() { MustRelease(t, h) }, waiters, last) {
				return false
			}
			releaseInAnyOrder(t, waiters...)
			MustRelease(t, last.Hold(t))
			return true
		})
	}
}

func cancelledHead(t *testing.T, e *env) {
	untilInOrder(t, func(name string) bool {
		h := e.acquire(t, Request(name, Shared))
		head := e.wait(t, Request(name, Exclusive), 1)
		reader := e.wait(t, Request(name, Shared), 2)
		writer := e.wait(t, Request(name, Exclusive), 3)
		if !e.readersGoFirst(t, name, func() { e.cancel(t, head) }, []*Waiter{reader}, writer) {
			return false
		}
		MustRelease(t, h)
		MustRelease(t, reader.Hold(t))
		MustRelease(t, writer.Hold(t))
		return true
	})
}
