package record_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/memorytest"
)

// The service grants the lock, but the caller gives up before it learns that.
func TestUnansweredTakeIsUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, giveUp := context.WithCancel(t.Context())
		defer giveUp()
		b := (&memorytest.Server{Fail: func(after bool) error {
			if !after || ctx.Err() != nil {
				return nil
			}
			giveUp()
			return backend.ErrNoAnswer
		}}).Open("")
		if _, err := b.Acquire(ctx, exclusive()); err == nil {
			t.Fatal("got the lock without an answer")
		}
		if left := backendtest.InspectOne(t, b, "j").Holders; len(left) > 0 {
			t.Errorf("the lock is still held: %+v", left)
		}
	})
}

// The first request for a lock is delayed, and arrives after the caller has given up. It would succeed if there were
// still no record.
func TestDelayedFirstTakeIsShutOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, giveUp := context.WithCancel(t.Context())
		defer giveUp()
		s := &memorytest.Server{Table: true, Fail: func(bool) error {
			if ctx.Err() != nil {
				return nil
			}
			giveUp()
			return backend.ErrNoAnswer
		}}
		if _, err := s.Open("").Acquire(ctx, exclusive()); err == nil {
			t.Fatal("got the lock without an answer")
		}
		if s.Text("", "j") == "" {
			t.Error("there is no record, so the delayed request can still take the lock")
		}
	})
}

func TestHolderIsRevokedBeforeItLearnsOfTheGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, req := &memorytest.Server{}, exclusive()
		b := s.Open("")
		s.Fail = func(after bool) error {
			if !after {
				return nil
			}
			s.Fail = nil
			if _, err := b.Revoke(t.Context(), req.Name, req.Token, false); err != nil {
				t.Errorf("revoke: %v", err)
			}
			return &backend.ServiceError{Msg: "no answer", Kind: backend.ErrNoAnswer}
		}
		h := backendtest.MustAcquire(t, b, req)
		if g := h.Grant(); g.Token != req.Token || !g.Lease.Ends() {
			t.Errorf("grant %+v, want the token %s and a lease that ends", g, req.Token)
		}
		if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrRevoked) {
			t.Errorf("renew: %v, want %v", err, backend.ErrRevoked)
		}
	})
}
