package contend_test

import (
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/testkit/virtualtime"
)

func TestVanishedLockIsBusyForTheLongestLease(t *testing.T) {
	for _, tt := range []struct{ left, ttl, waiterTTL time.Duration }{
		{time.Minute, time.Second, time.Second},
		{time.Second, time.Minute, time.Second},
		{time.Second, time.Second, time.Minute},
	} {
		virtualtime.Test(t, func(t *testing.T) {
			var seen contend.LastSeen
			seen.Held([]backend.Holder{{Left: tt.left}}, tt.ttl)
			seen.MayHold(tt.waiterTTL)
			if err := seen.Busy(); err != nil {
				t.Errorf("%v: before the lock has vanished: %v", tt, err)
			}
			seen.Vanished()
			time.Sleep(59 * time.Second)
			seen.Vanished()
			if busy, ok := errors.AsType[*backend.BusyError](seen.Busy()); !ok || len(busy.Holders) != 1 || seen.Left() != time.Second {
				t.Errorf("%v: after 59 s: %v, and %v left", tt, seen.Busy(), seen.Left())
			}
			time.Sleep(time.Second)
			if err := seen.Busy(); err != nil {
				t.Errorf("%v: after the lease: %v", tt, err)
			}
		})
	}
}
