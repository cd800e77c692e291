package record_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/memorytest"
)

// TestSuite in package backendtest runs the conformance suite on the engine. These tests need to look
// at the store, or to control the time.

// servers returns the kinds of service that an Engine must work with.
func servers() []*memorytest.Server {
	return []*memorytest.Server{{}, {Silent: true}, {Room: 10}, {Room: 10, Silent: true}}
}

// exclusive returns a request whose lease can expire during a test in virtual time.
func exclusive() backend.Request {
	req := backendtest.Request("j", backendtest.Exclusive)
	req.TTL = 30 * time.Second
	return req
}

// waitFor starts n waiters, one after the other, and returns a channel with the holds that they get.
func waitFor(t *testing.T, b backend.Backend, n int) <-chan backend.Hold {
	// The server's clock stands still here, but the engine adds real microseconds to the holder's start. Waiters would
	// take a start in the future for a clock that was set back, and wait for one more TTL.
	time.Sleep(time.Second)
	holds := make(chan backend.Hold, n)
	for range n {
		go func() {
			h, err := b.Acquire(t.Context(), exclusive())
			if err != nil {
				t.Errorf("acquire: %v", err)
			}
			holds <- h
		}()
		synctest.Wait()
	}
	return holds
}

// A hand-over must not need more requests if there are more waiters.
func TestCostOfHandOver(t *testing.T) {
	for i := range servers() {
		cost := map[int]int{}
		for _, waiters := range []int{10, 300} {
			synctest.Test(t, func(t *testing.T) {
				s := servers()[i]
				b := s.Open("")
				h := backendtest.MustAcquire(t, b, exclusive())
				holds := waitFor(t, b, waiters)
				before := s.Requests()
				for range 5 {
					backendtest.MustRelease(t, h)
					h = <-holds
				}
				cost[waiters] = s.Requests() - before
				for range waiters - 5 {
					backendtest.MustRelease(t, h)
					h = <-holds
				}
				backendtest.MustRelease(t, h)
			})
		}
		if most := 6 * 5; cost[300] > most || !servers()[i].Silent && cost[300] > 2*cost[10] {
			t.Errorf("server %d: 5 hand-overs took %d requests with 10 waiters, and %d with 300", i, cost[10], cost[300])
		}
	}
}

// Waiters must not cost much while the lock is held for long.
func TestCostOfWaiting(t *testing.T) {
	for _, room := range []int{0, 10} {
		synctest.Test(t, func(t *testing.T) {
			s := &memorytest.Server{Room: room}
			b := s.Open("")
			req := backendtest.Detached(exclusive(), 2*time.Hour)
			h := backendtest.MustAcquire(t, b, req)
			holds := waitFor(t, b, 100)
			before := s.Requests()
			const held = 5 * time.Minute
			time.Sleep(held)
			if perSecond := float64(s.Requests()-before) / held.Seconds(); perSecond > 10 {
				t.Errorf("room for %d: 100 waiters make %.1f requests a second", room, perSecond)
			}
			backendtest.MustRelease(t, h)
			for range 100 {
				backendtest.MustRelease(t, <-holds)
			}
		})
	}
}

// A waiter that has crashed delays the others only for a short time, although it stays in the queue for long.
func TestCrashedWaiters(t *testing.T) {
	for i, s := range append(servers(), &memorytest.Server{Room: 2}) {
		synctest.Test(t, func(t *testing.T) {
			h := backendtest.MustAcquire(t, s.Open(""), exclusive())
			for range 3 {
				crashInQueue(t, s)
			}
			holds := waitFor(t, s.Open(""), 1)
			backendtest.MustRelease(t, h)
			released := time.Now()
			next := <-holds
			limit := 12 * time.Second
			if s.Room == 2 {
				limit = 90 * time.Second // the overflow counts a crashed waiter for a minute
			}
			if waited := time.Since(released); waited > limit {
				t.Errorf("server %d: the waiter behind three crashed ones waited for %v", i, waited)
			}
			backendtest.MustRelease(t, next)
		})
	}
}

// A waiter outside the record gets the lock, also if everybody before it has crashed.
func TestOnlyTheLastWaiterLives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memorytest.Server{Room: 2}
		backendtest.MustAcquire(t, s.Open(""), exclusive()) // nobody renews or releases it
		for range 4 {
			crashInQueue(t, s)
		}
		select {
		case h := <-waitFor(t, s.Open(""), 1):
			backendtest.MustRelease(t, h)
		case <-time.After(time.Hour):
			t.Fatal("the waiter does not get the free lock")
		}
	})
}

// crashInQueue leaves a waiter in the queue that never takes the lock.
func crashInQueue(t *testing.T, s *memorytest.Server) {
	crashed := errors.New("crashed")
	req := exclusive()
	ctx, cancel := context.WithCancel(t.Context())
	req.Waiting = func(backend.Wait) error {
		s.Fail = func(bool) error { return crashed } // so that it cannot leave the queue
		cancel()
		return nil
	}
	if _, err := s.Open("").Acquire(ctx, req); err == nil {
		t.Fatal("it did not wait")
	}
	s.Fail = nil
}

// After a lost answer, the token in the record shows that the request succeeded.
func TestLostAnswers(t *testing.T) {
	lost := &backend.ServiceError{Msg: "no answer", Kind: backend.ErrNoAnswer}
	for _, after := range []bool{false, true} {
		t.Run(fmt.Sprint("after the swap ", after), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var failures atomic.Int32
				s := &memorytest.Server{}
				s.Fail = func(isAfter bool) error {
					if isAfter == after && failures.Add(-1) >= 0 {
						return lost
					}
					return nil
				}
				b := s.Open("")
				failures.Store(1)
				h := backendtest.MustAcquire(t, b, exclusive())
				if lease := h.Grant().Lease; lease.TTL.Round(time.Millisecond) != 30*time.Second {
					t.Errorf("lease %+v, want the full TTL", lease)
				}
				if n := len(backendtest.InspectOne(t, b, "j").Holders); n != 1 {
					t.Errorf("%d holders", n)
				}
				failures.Store(1)
				ran := &backend.Result{Took: time.Second, ExitCode: 3}
				if err := h.Release(t.Context(), ran); err != nil {
					t.Errorf("release: %v", err)
				}
				if last := backendtest.InspectOne(t, b, "j").Last; last == nil || last.Result == nil || *last.Result != *ran {
					t.Errorf("last run %+v", last)
				}
			})
		})
	}
}

// If the service stores a new lock so late that its lease is over, the holder must not believe that it has the lock.
func TestLeaseIsOverBeforeTheAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memorytest.Server{}
		var late atomic.Bool
		s.Fail = func(bool) error {
			if !late.Swap(true) {
				time.Sleep(2 * time.Second)
			}
			return nil
		}
		req := exclusive()
		req.TTL = time.Second
		h := backendtest.MustAcquire(t, s.Open(""), req)
		if lease := h.Grant().Lease; lease.TTL < req.TTL/2 {
			t.Errorf("lease %+v", lease)
		}
		if n := len(backendtest.InspectOne(t, s.Open(""), req.Name).Holders); n != 1 {
			t.Errorf("%d holders", n)
		}
	})
}

// A record that dlock cannot read belongs to somebody else, or to a newer version.
func TestForeignRecord(t *testing.T) {
	s := &memorytest.Server{}
	b := s.Open("")
	s.Put("", "j", "not JSON")
	if _, err := b.Acquire(t.Context(), exclusive()); err == nil || !strings.Contains(err.Error(), "does not overwrite") {
		t.Errorf("acquire: %v", err)
	}
	list, err := b.Inspect(t.Context())
	if err != nil || len(list) != 1 || list[0].Err == nil {
		t.Errorf("inspect: %+v, %v", list, err)
	}
}

// The clock of the service is set back by a year while a crashed holder has the lock.
func TestClockSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memorytest.Server{}
		s.Ahead = 365 * 24 * time.Hour
		backendtest.MustAcquire(t, s.Open(""), exclusive())
		s.Ahead = 0
		began := time.Now()
		backendtest.MustRelease(t, backendtest.MustAcquire(t, s.Open(""), exclusive()))
		if waited := time.Since(began); waited > 31*time.Second {
			t.Errorf("the next holder waited for %v", waited)
		}
	})
}

// The same happens by 50 minutes, after a holder has renewed its lease for an hour.
func TestClockSetBackAfterRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memorytest.Server{Ahead: 50 * time.Minute}
		h := backendtest.MustAcquire(t, s.Open(""), exclusive())
		for range 360 {
			time.Sleep(10 * time.Second)
			if _, err := h.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		s.Ahead = 0
		if lease, err := h.Renew(t.Context()); err != nil || lease.TTL > 31*time.Second {
			t.Errorf("a lease of %v, %v", lease.TTL, err)
		}
		began := time.Now()
		backendtest.MustRelease(t, backendtest.MustAcquire(t, s.Open(""), exclusive()))
		if waited := time.Since(began); waited > 31*time.Second {
			t.Errorf("the next holder waited for %v", waited)
		}
	})
}

// Other programs may write any text. A lock with a holder stays busy, and nothing crashes.
func FuzzStoredText(f *testing.F) {
	f.Add(`{"fence":7,"holders":[{"token":"t","expires":9223372036854775807,"since":-9223372036854775808},{}]}`)
	f.Add(`{"queue":[{"token":"w","mode":{"kind":"slots","n":-1},"expires":9000000000000000000,"called":-5}],"last":{"start":-1}}`)
	f.Add(`null`)
	f.Add(`[{}]`)
	f.Fuzz(func(t *testing.T, text string) {
		s := &memorytest.Server{}
		b := s.Open("")
		s.Put("", "j", text)
		before, err := b.Inspect(t.Context(), "j")
		if err != nil {
			t.Fatal(err)
		}
		h, err := b.Acquire(t.Context(), backendtest.NoWait(exclusive()))
		if err != nil {
			return
		}
		if before[0].Err != nil || len(before[0].Holders) > 0 {
			t.Errorf("got a lock in the state %+v", before[0])
		}
		backendtest.MustRelease(t, h)
	})
}

func TestHTTPClock(t *testing.T) {
	t.Parallel()
	local := time.Date(2026, 12, 1, 8, 30, 15, 500e6, time.UTC)
	for _, tt := range []struct{ ahead, want time.Duration }{
		{0, 0}, // the same second
		{time.Hour, time.Hour - 500*time.Millisecond},
		{-time.Hour, -time.Hour + 500*time.Millisecond},
	} {
		c := &record.HTTPClock{}
		c.Observe(local.Add(tt.ahead).Format(http.TimeFormat), local)
		got := time.UnixMicro(int64(c.Now())).Sub(local)
		if got < tt.want || got > tt.want+time.Minute {
			t.Errorf("a service that is %v ahead: %v, want %v", tt.ahead, got, tt.want)
		}
	}
	c := &record.HTTPClock{}
	c.Observe("", local)
	if now := time.UnixMicro(int64(c.Now())); time.Since(now).Abs() > time.Minute {
		t.Errorf("without a date: %v", now)
	}
}

// TestLateClock lets a client whose clock is late join the queue of a holder whose clock is early. That must not shorten
// the lease for others.
func TestLateClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memorytest.Server{Margin: 6 * time.Second, Ahead: 2 * time.Second}
		b, req := s.Open(""), exclusive()
		backendtest.MustAcquire(t, b, req)
		s.Ahead = -2 * time.Second
		backendtest.Wait(t, b, exclusive())
		s.Ahead = 2 * time.Second
		if left := backendtest.InspectOne(t, b, "j").Holders[0].Left; left < req.TTL-time.Second {
			t.Errorf("the lease ends in %v, want %v", left, req.TTL)
		}
	})
}

// TestMargin checks that others get the lock of a crashed holder only some time after the end of its lease, if clients may
// disagree about the time.
func TestMargin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memorytest.Server{Silent: true, Margin: 5 * time.Second}
		req := exclusive()
		h := backendtest.MustAcquire(t, s.Open(""), req)
		if lease := h.Grant().Lease; lease.TTL > req.TTL+time.Second {
			t.Errorf("a lease of %v, want %v", lease.TTL, req.TTL)
		}
		began := time.Now()
		backendtest.MustAcquire(t, s.Open(""), exclusive())
		if waited := time.Since(began); waited < req.TTL+s.Margin || waited > req.TTL+s.Margin+time.Second {
			t.Errorf("another client got the lock after %v, want %v", waited, req.TTL+s.Margin)
		}
	})
}

func TestWaitersOutsideTheRecordCountAsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := (&memorytest.Server{Room: 2}).Open("")
		backendtest.MustAcquire(t, b, exclusive())
		for want := range 5 {
			time.Sleep(time.Second)
			ahead, req := make(chan int, 1), exclusive()
			req.Waiting = func(w backend.Wait) error { ahead <- w.Ahead; return nil }
			backendtest.Acquire(t, b, req)
			if got := <-ahead; got != want {
				t.Errorf("%d waiters ahead, want %d", got, want)
			}
		}
	})
}
