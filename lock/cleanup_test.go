package lock

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// The service applies the take, loses its answer, and is then down for a while.
func TestFailedAcquireWithdraws(t *testing.T) {
	for name, c := range map[string]struct {
		deadline, down, within time.Duration
		held                   bool
	}{
		"short outage":          {time.Hour, 14 * time.Second, 16 * time.Second, false},
		"long outage":           {time.Hour, time.Hour, 23 * time.Second, true},
		"just past the context": {time.Second, 2500 * time.Millisecond, 4 * time.Second, false},
		"long past the context": {time.Second, 14 * time.Second, 4 * time.Second, true},
	} {
		virtualtime.Test(t, func(t *testing.T) {
			began, taken := time.Now(), false
			b := (&memorytest.Server{Fail: func(applied bool) error {
				taken = taken || applied
				if taken && time.Since(began) < c.down {
					return backend.ErrNoAnswer
				}
				return nil
			}}).Open("")
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			defer cancel()
			_, err := Acquire(ctx, b, "j", Options{NoWait: true, TTL: time.Hour})
			if !errors.Is(err, backend.ErrUnavailable) || strings.Contains(err.Error(), "may be held") != c.held || time.Since(began) > c.within {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
			if list, err := b.Inspect(t.Context(), "j"); err != nil || (len(list[0].Holders) > 0) != c.held {
				t.Errorf("%s: state %+v, %v", name, list, err)
			}
		})
	}
}
