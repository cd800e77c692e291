//go:build testall

package redlock

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/backendtest"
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
