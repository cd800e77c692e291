package inflight

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/virtualtime"
)

func TestRenewalsShareAResultUnlessItIsOverdue(t *testing.T) {
	for trip, want := range map[time.Duration]int32{answerGap / 2: 1, answerGap * 2: 2} {
		virtualtime.Test(t, func(t *testing.T) {
			var renewals Renewals
			var sent atomic.Int32
			renew := func(ctx context.Context, _ boottime.Instant) (backend.Lease, error) {
				sent.Add(1)
				return backend.Lease{TTL: time.Minute}, retry.Sleep(ctx, trip)
			}
			var all sync.WaitGroup
			for range 2 {
				all.Go(func() {
					if lease, err := renewals.Do(t.Context(), "server", nil, renew); err != nil || lease.TTL != time.Minute {
						t.Errorf("got %+v, %v", lease, err)
					}
				})
			}
			all.Wait()
			if sent.Load() != want {
				t.Errorf("at %v, %d renewals were sent, want %d", trip, sent.Load(), want)
			}
		})
	}
}

func TestStartsNeitherDelayNorCancelARenewal(t *testing.T) {
	for _, trip := range []time.Duration{hangsAfter / 2, 5 * hangsAfter} {
		virtualtime.Test(t, func(t *testing.T) {
			l := narrowLimiter(CancelOldest)
			renew := func(ctx context.Context) (backend.Lease, error) { return backend.Lease{}, l.Do(ctx, answerAfter(trip)) }
			for range 100 {
				enqueue(t.Context(), l, answerAfter(trip))
				go new(Renewals).Overlap(ForStart(t.Context()), l, renew)
			}
			synctest.Wait()
			began := time.Now()
			if _, err := new(Renewals).Overlap(t.Context(), l, renew); err != nil || time.Since(began) != trip {
				t.Errorf("at %v, the renewal ended after %v: %v", trip, time.Since(began), err)
			}
		})
	}
}
