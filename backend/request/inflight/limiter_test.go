package inflight

import (
	"context"
	"crypto/rand"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/testkit/virtualtime"
)

const hangsAfter = time.Second

// narrowLimiter has room for one running and one hanging request.
func narrowLimiter(overflow Overflow) *Limiter {
	address := rand.Text() // package retry remembers each address
	return NewLimiter(address, Limits{Running: 1, HangsAfter: hangsAfter, Hanging: 1, Overflow: overflow})
}

func answerAfter(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error { return retry.Sleep(ctx, d) }
}

// enqueue starts a request, and returns when it runs or waits. Its result arrives on the channel.
func enqueue(ctx context.Context, l *Limiter, request func(context.Context) error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- l.Do(ctx, request) }()
	synctest.Wait()
	return result
}

func TestRequestsTakeTurnsInOrder(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const trip = hangsAfter / 2
		l, began := narrowLimiter(Block), time.Now()
		var results []<-chan error
		for range 20 {
			ctx, cancel := retry.WithBudget(t.Context(), 3*trip) // only enough if a moving queue extends it
			defer cancel()
			results = append(results, enqueue(ctx, l, answerAfter(trip)))
		}
		for i, result := range results {
			if err := <-result; err != nil || time.Since(began) != time.Duration(i+1)*trip {
				t.Errorf("request %d ended after %v: %v", i, time.Since(began), err)
			}
		}
	})
}

func TestNestedRequestSharesTheTurn(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		l, began := narrowLimiter(Block), time.Now()
		err := l.Do(t.Context(), func(ctx context.Context) error { return l.Do(ctx, answerAfter(0)) })
		if err != nil || time.Since(began) > 0 {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestRequestThatGivesUpInTheQueueChangedNothing(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		l := narrowLimiter(Block)
		enqueue(t.Context(), l, answerAfter(time.Hour))
		ctx, cancel := context.WithTimeout(t.Context(), hangsAfter/2)
		defer cancel()
		if err := l.Do(ctx, answerAfter(0)); err == nil || !backend.Unchanged(err) {
			t.Errorf("got %v", err)
		}
	})
}

func TestTooManyRequestsHang(t *testing.T) {
	for overflow, want := range map[Overflow][]bool{
		Block:        {false, false, false},
		CancelNewest: {false, true, true},
		CancelOldest: {true, false, true},
	} {
		virtualtime.Test(t, func(t *testing.T) {
			l := narrowLimiter(overflow)
			older := enqueue(t.Context(), l, answerAfter(time.Hour))
			newer := enqueue(t.Context(), l, answerAfter(time.Hour))
			quick := enqueue(t.Context(), l, answerAfter(0))
			time.Sleep(time.Minute)
			if ended := []bool{len(older) > 0, len(newer) > 0, len(quick) > 0}; !slices.Equal(ended, want) {
				t.Errorf("overflow %d: the requests that ended are %v, want %v", overflow, ended, want)
			}
		})
	}
}

func TestLateAnswerMakesRoomForTheNextHang(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		l := narrowLimiter(CancelNewest)
		for i := range 3 {
			if err := l.Do(t.Context(), answerAfter(time.Minute)); err != nil {
				t.Errorf("slow request %d: %v", i, err)
			}
		}
	})
}
