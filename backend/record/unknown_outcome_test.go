package record_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/memorytest"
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
