package cleanup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
)

func TestWaitNamesLocksThatMayBeLeft(t *testing.T) {
	req := backend.Request{Token: "token", TTL: time.Minute}
	succeeds := func(context.Context) bool { return true }
	fails := func(context.Context) bool { return false }
	hangs := func(context.Context) bool { time.Sleep(time.Hour); return true }
	for _, tt := range []struct {
		name  string
		req   backend.Request
		undo  func(context.Context) bool
		after time.Duration
		left  int
	}{
		{"succeeded", req, succeeds, 0, 0},
		{"failed", req, fails, 0, 1},
		{"failed, and the lease has ended", req, fails, 2 * time.Minute, 0},
		{"failed without a lock", backend.Request{}, fails, 0, 0},
		{"ignores its context", req, hangs, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			scope := Scope{Group: new(Group), Request: tt.req}
			scope.Run(t.Context(), time.Minute, tt.undo)
			time.Sleep(tt.after)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if left := scope.Group.Wait(ctx); len(left) != tt.left {
				t.Errorf("%s: %d locks may be left, want %d", tt.name, len(left), tt.left)
			}
			scope.Group.Wait(t.Context()) // a bubble must end without goroutines
		})
	}
}
