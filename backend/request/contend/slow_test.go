package contend_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/retry"
)

// slow needs five seconds for each new connection.
type slow struct{ script }

func (*slow) Try(ctx context.Context) (backend.Hold, error) {
	if retry.Sleep(ctx, 5*time.Second) != nil {
		return nil, errDown
	}
	return hold{}, nil
}

func TestSlowConnectionSucceedsWithinTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := contend.Acquire(ctx, backend.Request{}, &slow{}); err != nil {
			t.Error(err)
		}
	})
}
