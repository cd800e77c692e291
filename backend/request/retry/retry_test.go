package retry_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

var (
	errLoading = &backend.ServiceError{Msg: "loading", Kind: backend.ErrUnavailable, Unchanged: true}
	addresses  atomic.Int64
)

const never = time.Hour

// server takes a delay for each answer.
type server struct {
	address string
	delay   time.Duration
}

func newServer(delay time.Duration) *server {
	return &server{fmt.Sprintf("db%d:1", addresses.Add(1)), delay}
}

// exchange sends n requests, one after the other.
func (s *server) exchange(ctx context.Context, n int) error {
	for range n {
		r := retry.Sent(ctx, s.address)
		if retry.Sleep(ctx, s.delay) != nil {
			return backend.NetworkError(s.address, ctx.Err())
		}
		r.Answered()
	}
	return nil
}

// release runs attempt as a release does, and returns the number of calls and their time.
func release(t *testing.T, attempt func(ctx context.Context, n int) error) (calls int, took time.Duration, err error) {
	ctx, cancel := retry.WithBudget(t.Context(), retry.Outlast(15*time.Second))
	defer cancel()
	began := time.Now()
	err = retry.Do(ctx, retry.Release, func(ctx context.Context) error {
		calls++
		return attempt(ctx, calls)
	})
	return calls, time.Since(began), err
}

func inVirtualTime(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

func TestSlowIsNotDown(t *testing.T) {
	inVirtualTime(t, "an attempt that gets answers outlasts its timeout and its budget", func(t *testing.T) {
		s := newServer(1900 * time.Millisecond)
		if calls, _, err := release(t, func(ctx context.Context, _ int) error { return s.exchange(ctx, 30) }); err != nil || calls != 1 {
			t.Errorf("%d calls: %v", calls, err)
		}
	})
	inVirtualTime(t, "the next request knows that answers are slow", func(t *testing.T) {
		s := newServer(3 * time.Second)
		for _, want := range []int{2, 1} {
			if calls, _, err := release(t, func(ctx context.Context, _ int) error { return s.exchange(ctx, 5) }); err != nil || calls != want {
				t.Errorf("%d calls instead of %d: %v", calls, want, err)
			}
		}
	})
	inVirtualTime(t, "a slow server that fails over gets a fresh attempt", func(t *testing.T) {
		s := newServer(1900 * time.Millisecond)
		calls, _, err := release(t, func(ctx context.Context, n int) error {
			if err := s.exchange(ctx, 20); err != nil || n > 1 {
				return err
			}
			return (&server{s.address, never}).exchange(ctx, 1)
		})
		if err != nil || calls != 2 {
			t.Errorf("%d calls: %v", calls, err)
		}
	})
}

func TestBudgetIsUsedUp(t *testing.T) {
	inVirtualTime(t, "by silence", func(t *testing.T) {
		s := newServer(never)
		_, took, err := release(t, func(ctx context.Context, _ int) error { return s.exchange(ctx, 1) })
		if took != 20*time.Second || !strings.Contains(fmt.Sprint(err), "does not answer") {
			t.Errorf("after %v: %v", took, err)
		}
	})
	inVirtualTime(t, "by slow errors", func(t *testing.T) {
		s := newServer(time.Second)
		_, took, err := release(t, func(ctx context.Context, _ int) error {
			if err := s.exchange(ctx, 3); err != nil {
				return err
			}
			return errLoading
		})
		if took < 20*time.Second || took > 27*time.Second || !errors.Is(err, errLoading) {
			t.Errorf("after %v: %v", took, err)
		}
	})
	inVirtualTime(t, "by an attempt that never finishes", func(t *testing.T) {
		s := newServer(time.Second)
		if _, took, err := release(t, func(ctx context.Context, _ int) error { return s.exchange(ctx, 1e6) }); err == nil || took > 3*time.Minute {
			t.Errorf("after %v: %v", took, err)
		}
	})
	inVirtualTime(t, "in spite of answers to other requests", func(t *testing.T) {
		silent, other := newServer(never), newServer(time.Second)
		_, took, _ := release(t, func(ctx context.Context, _ int) error {
			go func() { _ = other.exchange(retry.Aside(ctx), 1e6) }()
			return silent.exchange(ctx, 1)
		})
		if took != 20*time.Second {
			t.Errorf("after %v", took)
		}
	})
}

func TestMessageTellsSlowFromSilent(t *testing.T) {
	for name, c := range map[string]struct {
		delay, deadline time.Duration
		answers         int
		want            string
	}{
		"answers until the deadline":       {1200 * time.Millisecond, 4 * time.Second, 100, "is too slow: its last answer took 1.2s"},
		"silent for one attempt":           {800 * time.Millisecond, 3 * time.Second, 1, "does not answer"},
		"silent for the whole budget":      {1200 * time.Millisecond, never, 1, "does not answer"},
		"quick answers until the deadline": {300 * time.Millisecond, 4 * time.Second, 100, "does not answer"},
	} {
		inVirtualTime(t, name, func(t *testing.T) {
			s := newServer(c.delay)
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			defer cancel()
			err := retry.Do(ctx, retry.Release.For(time.Minute), func(ctx context.Context) error {
				_ = s.exchange(ctx, c.answers)
				s.delay = never
				return s.exchange(ctx, 1)
			})
			if !errors.Is(err, backend.ErrNoAnswer) || !strings.Contains(err.Error(), s.address+" "+c.want) {
				t.Error(err)
			}
		})
	}
}

func TestTimeoutFollowsTheAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, other := newServer(0), newServer(0)
		for _, step := range []struct {
			delay   time.Duration
			answers int
			want    time.Duration
		}{{3 * time.Second, 1, 6 * time.Second}, {time.Minute, 1, 10 * time.Second}, {time.Millisecond, 20, time.Second}} {
			s.delay = step.delay
			_ = s.exchange(t.Context(), step.answers)
			if got := retry.Timeout(s.address, time.Second); got != step.want {
				t.Errorf("after answers of %v: %v, want %v", step.delay, got, step.want)
			}
			if got := retry.Timeout(other.address, time.Second); got != time.Second {
				t.Errorf("another server gets %v", got)
			}
		}
	})
}

func TestOnServerDoublesUntilASuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address := newServer(0).address
		for i, want := range []time.Duration{time.Second, 2 * time.Second, 3 * time.Second, time.Second} {
			ctx, cancel := retry.OnServer(t.Context(), address, time.Second)
			began := time.Now()
			_ = retry.Sleep(ctx, 3*time.Second)
			cancel()
			if got := time.Since(began); got != want {
				t.Errorf("attempt %d took %v, want %v", i, got, want)
			}
		}
	})
}

// Services tell a timeout from a canceled wait by the error of their context.
func TestDerivedContextsReportWhyTheyEnded(t *testing.T) {
	errLeft := errors.New("left")
	for _, tt := range []struct {
		cancelAfter time.Duration
		err, cause  error
	}{{never, context.DeadlineExceeded, context.DeadlineExceeded}, {time.Millisecond, context.Canceled, errLeft}} {
		synctest.Test(t, func(t *testing.T) {
			parent, leave := context.WithCancelCause(t.Context())
			defer time.AfterFunc(tt.cancelAfter, func() { leave(errLeft) }).Stop()
			outer, stop := retry.WithTimeout(parent, time.Second)
			defer stop()
			inner, end := retry.WithBudget(outer, time.Minute)
			defer end()
			ctx, cancel := context.WithCancel(inner)
			defer cancel()
			if deadline, _ := retry.Deadline(ctx); time.Until(deadline) != time.Second {
				t.Errorf("the deadline is in %v", time.Until(deadline))
			}
			<-ctx.Done()
			if ctx.Err() != tt.err || context.Cause(ctx) != tt.cause {
				t.Errorf("error %v, cause %v", ctx.Err(), context.Cause(ctx))
			}
		})
	}
}

// A caller would otherwise take a lock for untouched that an unanswered attempt has changed.
func TestErrorIsOnlyUnchangedIfAllAttemptsWere(t *testing.T) {
	for _, first := range []error{errLoading, backend.ErrNoAnswer} {
		synctest.Test(t, func(t *testing.T) {
			_, _, err := release(t, func(_ context.Context, n int) error {
				if n == 1 {
					return first
				}
				return errLoading
			})
			if backend.Unchanged(err) != backend.Unchanged(first) || err.Error() != "loading" {
				t.Errorf("after %v: %v, unchanged %v", first, err, backend.Unchanged(err))
			}
		})
	}
}

func TestAfterSilence(t *testing.T) {
	for answers, want := range map[int]time.Duration{0: 2 * time.Second, 5: 7 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began, called := time.Now(), make(chan time.Duration)
			ctx, stop := retry.AfterSilence(t.Context(), 2*time.Second, func() { called <- time.Since(began) })
			defer stop()
			_ = newServer(time.Second).exchange(ctx, answers)
			if after := <-called; after != want || ctx.Err() != nil {
				t.Errorf("with %d answers, called after %v; the context has %v", answers, after, ctx.Err())
			}
		})
	}
}

// A frozen server would otherwise get its silence back with each new connection.
func TestOnlyASlowConnectIsProgress(t *testing.T) {
	for connect, want := range map[time.Duration]time.Duration{time.Millisecond: 2 * time.Second, time.Second: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := retry.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			r := retry.Sent(ctx, newServer(0).address)
			time.Sleep(connect)
			r.Connected()
			if <-ctx.Done(); time.Since(began) != want {
				t.Errorf("with %v to connect, the timeout came after %v", connect, time.Since(began))
			}
		})
	}
}
