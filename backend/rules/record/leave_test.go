package record_test

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

func TestCrowdLeavesASlowService(t *testing.T) {
	for seed := range uint64(6) {
		virtualtime.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			random := rand.New(rand.NewPCG(seed, 0))
			upTo := func(d time.Duration) time.Duration {
				mu.Lock()
				defer mu.Unlock()
				return time.Duration(random.Int64N(int64(d)))
			}
			s := &memorytest.Server{Room: 8, Latency: 5 * time.Millisecond, Fail: func(bool) error {
				time.Sleep(upTo(5 * time.Millisecond))
				return nil
			}}
			b := s.Open("")
			holder := backendtest.MustAcquire(t, b, exclusive())
			var waiters sync.WaitGroup
			for range []int{20, 100}[seed%2] {
				waiters.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second+upTo(40*time.Millisecond))
					defer cancel()
					if _, err := b.Acquire(ctx, exclusive()); err == nil || backend.Retryable(err) {
						t.Errorf("seed %d: a waiter got %v", seed, err)
					}
				})
			}
			waiters.Wait()
			if left := backendtest.InspectOne(t, b, "j").Waiters; len(left) > 0 || strings.Contains(s.Text("", "j"), `"queue"`) {
				t.Errorf("seed %d: %d waiters are left", seed, len(left))
			}
			backendtest.MustRelease(t, holder)
		})
	}
}

// A waiter may remove its entry from the overflow while another one moves it into the record.
func TestWaiterLeavesDuringItsMove(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var beforeWrite atomic.Pointer[func()]
		s := &memorytest.Server{Room: 2, Fail: func(bool) error {
			if f := beforeWrite.Swap(nil); f != nil {
				(*f)()
			}
			return nil
		}}
		b := s.Open("")
		holder := backendtest.MustAcquire(t, b, exclusive())
		var leave []func()
		for range 3 {
			w := backendtest.Wait(t, b, exclusive())
			leave = append(leave, func() {
				w.Cancel(nil)
				_ = w.Err(t)
			})
		}
		leave[0]()
		beforeWrite.Store(&leave[2])
		leave[1]() // finds the queue short, and moves the third waiter into it
		if left := backendtest.InspectOne(t, b, "j").Waiters; len(left) > 0 {
			t.Errorf("%d waiters are left", len(left))
		}
		backendtest.MustRelease(t, holder)
	})
}
