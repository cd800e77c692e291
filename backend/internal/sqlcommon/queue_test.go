package sqlcommon

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/inflight"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/renew"
	"github.com/dlock/dlock/testkit/virtualtime"
)

const ttl = 30 * time.Second

// database answers each statement after one round trip, except for those that are sent while it's silent.
type database struct {
	address string
	limiter *inflight.Limiter
	trip    time.Duration
	answer  error
	silent  atomic.Bool
}

func newDatabase(t *testing.T, trip time.Duration) *database {
	return &database{address: t.Name(), limiter: ForHolders(t.Name()), trip: trip}
}

func (d *database) statement(ctx context.Context) error {
	return d.limiter.Do(ctx, func(ctx context.Context) error {
		sent, delay := retry.Sent(ctx, d.address), d.trip
		if d.silent.Load() {
			delay = time.Hour
		}
		if err := retry.Sleep(ctx, delay); err != nil {
			return backend.NetworkError(d.address, err)
		}
		sent.Answered()
		return d.answer
	})
}

// row is a lock whose renewal reads and then writes.
type row struct {
	db       *database
	renewals inflight.Renewals
}

func (r *row) Renew(ctx context.Context) (backend.Lease, error) {
	return r.renewals.Do(ctx, r.db.address, r.db.limiter, func(ctx context.Context, _ boottime.Instant) (backend.Lease, error) {
		lease := backend.NewLease(boottime.Now(), ttl, ttl)
		if err := r.db.statement(ctx); err != nil {
			return backend.Lease{}, err
		}
		return lease, r.db.statement(ctx)
	})
}

func TestQueueCostsNoLock(t *testing.T) {
	for _, c := range []struct {
		locks        int
		trip, outage time.Duration
	}{
		{1000, 30 * time.Millisecond, 0},
		{200, 200 * time.Millisecond, 0},
		{40, time.Second, 0},
		{140, 500 * time.Millisecond, 0}, // the queue is longer than the timeout of a renewal
		{150, 200 * time.Millisecond, 7 * time.Second},
		{1, time.Millisecond, 15 * time.Second},
		{20, time.Millisecond, 15 * time.Second},
		{200, time.Millisecond, 15 * time.Second},
	} {
		t.Run(fmt.Sprint(c.locks, " at ", c.trip, " with an outage of ", c.outage), func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				db := newDatabase(t, c.trip)
				var lost atomic.Int32
				config := renew.Config{Grace: 5 * time.Second, OnLoss: func(renew.Loss) { lost.Add(1) }}
				for range c.locks {
					defer renew.Keep(&row{db: db}, backend.NewLease(boottime.Now(), ttl, ttl), config).Stop()
				}
				time.Sleep(19900 * time.Millisecond) // just before a renewal
				db.silent.Store(c.outage > 0)
				time.Sleep(c.outage)
				db.silent.Store(false)
				time.Sleep(ttl)
				if lost.Load() > 0 {
					t.Errorf("%d locks were lost", lost.Load())
				}
			})
		})
	}
}

func TestOnlyUsefulAnswersExtendTheWait(t *testing.T) {
	const releases, budget = 200, 3 * time.Second
	for name, c := range map[string]struct {
		answer error
		silent bool
		failed int32
	}{
		"working":  {},
		"refusing": {answer: backend.ErrUnavailable, failed: releases},
		"silent":   {silent: true, failed: releases},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				db := newDatabase(t, 500*time.Millisecond)
				db.answer = c.answer
				db.silent.Store(c.silent)
				began := time.Now()
				var failed atomic.Int32
				var all sync.WaitGroup
				for range releases {
					all.Go(func() {
						ctx, cancel := retry.WithBudget(t.Context(), budget)
						defer cancel()
						if contend.Release(ctx, db.statement) != nil {
							failed.Add(1)
						}
					})
				}
				all.Wait()
				if took := time.Since(began); failed.Load() != c.failed || (c.failed > 0 && took > 2*budget) {
					t.Errorf("%d releases failed within %v", failed.Load(), took)
				}
			})
		})
	}
}

// An attempt that begins just as another one succeeds still has the deadline of the old lease.
func TestRenewalDoesNotRelyOnAnOutdatedOneInTheQueue(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		db := newDatabase(t, 500*time.Millisecond)
		for range 20 * holderRequests { // these keep the queue ten seconds long
			go func() {
				for db.statement(t.Context()) == nil {
				}
			}()
		}
		lock := &row{db: db}
		renewWithin := func(d time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			_, err := lock.Renew(ctx)
			return err
		}
		synctest.Wait()
		go renewWithin(8 * time.Second)
		synctest.Wait()
		if err := renewWithin(15 * time.Second); err != nil {
			t.Error(err)
		}
	})
}
