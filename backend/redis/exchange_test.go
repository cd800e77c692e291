package redis

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
)

// If the timeout of a request outlived its socket's deadline, it would never count as used up, and so never grow.
func TestAnswersToOthersOnlyHelpUntilARequestHasItsConnection(t *testing.T) {
	for connected, want := range map[bool]time.Duration{false: 5 * time.Second, true: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var x exchanges
			began := time.Now()
			ctx, cancel := retry.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			e, end := x.begin(ctx, t.Name())
			defer end()
			if connected {
				e.Deadline()
			}
			time.Sleep(2 * time.Second)
			x.share(t.Name())
			if <-ctx.Done(); time.Since(began) != want {
				t.Errorf("connected %v: the request ended after %v", connected, time.Since(began))
			}
		})
	}
}
