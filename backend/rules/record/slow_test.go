package record_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/memorytest"
)

// Each read takes longer than a called waiter keeps its place. The first waiter is also the first to look.
func TestCalledWaiterKeepsItsPlaceOnASlowService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memorytest.Server{Silent: true}
		h := backendtest.MustAcquire(t, s.Open(""), exclusive())
		first := waitFor(t, s.Open(""), 1)
		second := waitFor(t, s.Open(""), 1)
		s.Latency = 8 * time.Second
		backendtest.MustRelease(t, h)
		select {
		case h = <-first:
			first = second
		case h = <-second:
			t.Error("the second waiter got the lock first")
		}
		backendtest.MustRelease(t, h)
		backendtest.MustRelease(t, <-first)
	})
}

// Another process writes before each swap. The answers to the conflicts must not keep the attempt alive.
func TestConflictsEndWithTheAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memorytest.Server{Latency: 100 * time.Millisecond}
		h := backendtest.MustAcquire(t, s.Open(""), exclusive())
		ctx, cancel := retry.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		s.Fail = func(bool) error {
			retry.Sent(ctx, t.Name()).Answered()
			s.Put("", "j", s.Text("", "j"))
			return nil
		}
		began := time.Now()
		if _, err := h.Renew(ctx); !backend.Retryable(err) || time.Since(began) > 3*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestFirstRenewalAfterAttach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memorytest.Server{}
		b, req := s.Open(""), exclusive()
		req.Detached, req.Owner.Kind = true, backend.Detached
		backendtest.MustAcquire(t, b, req)
		attach := func() backend.Hold {
			h, err := b.Attach(t.Context(), req.Name, req.Token, 0)
			if err != nil {
				t.Fatal(err)
			}
			return h
		}
		h := attach()
		before := s.Requests()
		if _, err := h.Renew(t.Context()); err != nil || s.Requests() != before+1 {
			t.Errorf("%d requests, want 1: %v", s.Requests()-before, err)
		}
		h = attach()
		backendtest.MustRelease(t, attach())
		if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrLost) { // no time has passed, so it has nothing to change
			t.Errorf("after a release: %v", err)
		}
	})
}
