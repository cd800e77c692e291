//go:build testall

package redlock

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
)

func TestWithdrawalOutlastsAnOutage(t *testing.T) {
	t.Parallel()
	relays, addrs := behindRelays(t, start(t, 3))
	b := use(t, addrs)
	taken := backendtest.MustAcquire(t, b, requestFor(time.Hour)).(*hold)
	for _, r := range relays {
		r.Refuse()
	}
	ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
	defer cancel()
	unanswered := &acquisition{client: taken.client, uncertain: b.servers}
	var withdrawal sync.WaitGroup
	withdrawal.Go(func() { unanswered.Withdraw(ctx) })
	time.Sleep(10 * lateLimit)
	for _, r := range relays {
		r.Pass()
	}
	withdrawal.Wait()
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, requestFor(time.Minute)))
}

// TestTakeIsNotSentAfterGivingUp lets new connections succeed after the request has failed. The process may end at any
// moment then, and would leave the lock behind.
func TestTakeIsNotSentAfterGivingUp(t *testing.T) {
	t.Parallel()
	relays, addrs := behindRelays(t, start(t, 3))
	for _, r := range relays {
		r.HoldReplies()
		r.Intercept(func(req relay.Request) {
			if bytes.Contains(req.Data, []byte("\r\ntake\r\n")) {
				t.Error("a take was sent")
			}
		})
	}
	b := use(t, addrs)
	if _, err := b.Acquire(t.Context(), backendtest.Impatient(requestFor(time.Hour))); !errors.Is(err, backend.ErrNoAnswer) {
		t.Errorf("acquire: %v", err)
	}
	for i, r := range relays {
		r.Pass()
		b.servers[i].pending.Wait()
	}
}
