package held

import (
	"context"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/virtualtime"
)

func TestOnlyAnOldGrantIsRenewedBeforeItsUse(t *testing.T) {
	for _, tt := range []struct {
		ttl, age time.Duration
		renewed  bool
	}{{time.Minute, time.Second, false}, {time.Minute, 40 * time.Second, true}, {0, time.Hour, false}} {
		virtualtime.Test(t, func(t *testing.T) {
			f := &fake{lease: backend.Lease{Sent: boottime.Now().Add(-tt.age), TTL: tt.ttl}}
			lease, err := fresh(t.Context(), f, 0)
			if renewed := lease != f.lease; err != nil || renewed != tt.renewed {
				t.Errorf("%+v: renewed %v, error %v", tt, renewed, err)
			}
		})
	}
}

func TestLateGrantIsReleasedOnASlowService(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var released bool
		f := &fake{lease: backend.Lease{Sent: boottime.Now().Add(-40 * time.Second), TTL: time.Minute}, renewErr: backend.ErrRevoked}
		f.release = func(ctx context.Context) error {
			time.Sleep(5 * time.Second)
			released = ctx.Err() == nil
			return ctx.Err()
		}
		scope := cleanup.Scope{Group: new(cleanup.Group)}
		_, err := Keep(cleanup.With(t.Context(), scope), f, Options{})
		scope.Group.Wait(t.Context())
		if err == nil || !released {
			t.Errorf("error %v, released %v", err, released)
		}
	})
}
