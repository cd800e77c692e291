package lock

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	_ "github.com/dlock/dlock/testkit/integration" // hides the user's settings
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

func memory() backend.Backend { return new(memorytest.Server).Open("") }

func TestZeroOptionsExclude(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		b := memory()
		var (
			all    sync.WaitGroup
			inside atomic.Int32
			fence  atomic.Uint64
		)
		for range 20 {
			all.Go(func() {
				err := Do(t.Context(), b, "j", Options{}, func(_ context.Context, l *Lock) error {
					defer inside.Add(-1)
					if n, before := inside.Add(1), fence.Swap(l.Fence()); n != 1 || before >= l.Fence() {
						t.Errorf("%d holders, fencing token %d after %d", n, l.Fence(), before)
					}
					runtime.Gosched()
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	})
}

func TestContextEndsBeforeTheLease(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var down atomic.Bool
		b := (&memorytest.Server{Fail: func(bool) error {
			if down.Load() {
				return backend.ErrUnavailable
			}
			return nil
		}}).Open("")
		err := Do(t.Context(), b, "j", Options{TTL: 6 * time.Second}, func(ctx context.Context, _ *Lock) error {
			down.Store(true)
			<-ctx.Done()
			down.Store(false)
			if _, err := Acquire(t.Context(), b, "j", Options{NoWait: true}); !errors.Is(err, ErrBusy) || !errors.Is(context.Cause(ctx), ErrLost) {
				t.Errorf("the context ended with %v, and another caller got %v", context.Cause(ctx), err)
			}
			return nil
		})
		if !errors.Is(err, ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
	})
}

func TestDoReportsALossOnce(t *testing.T) {
	for name, result := range map[string]func(context.Context, *Lock) error{
		"nil":          func(context.Context, *Lock) error { return nil },
		"canceled":     func(ctx context.Context, _ *Lock) error { return ctx.Err() },
		"cause":        func(ctx context.Context, _ *Lock) error { return context.Cause(ctx) },
		"wrapped":      func(_ context.Context, l *Lock) error { return fmt.Errorf("sync: %w", context.Cause(l.Context())) },
		"release":      func(ctx context.Context, l *Lock) error { return l.Release(ctx) },
		"another lock": func(context.Context, *Lock) error { return lost(errors.New("elsewhere")) },
	} {
		virtualtime.Test(t, func(t *testing.T) {
			b := memory()
			var loss error
			err := Do(t.Context(), b, "j", Options{}, func(ctx context.Context, l *Lock) error {
				if _, err := b.Revoke(ctx, "j", l.held.Grant().Token, true); err != nil {
					t.Fatal(err)
				}
				<-ctx.Done()
				loss = context.Cause(ctx)
				return result(ctx, l)
			})
			if !errors.Is(err, ErrLost) || strings.Count(err.Error(), loss.Error()) != 1 {
				t.Errorf("%s: got %q, want %q once", name, err, loss)
			}
		})
	}
}

func TestLockOutlivesTheContextOfItsWait(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		b := memory()
		ctx, cancel := context.WithCancel(t.Context())
		l, err := Acquire(ctx, b, "j", Options{})
		cancel()
		if err != nil || l.Context().Err() != nil {
			t.Fatalf("%v, context: %v", err, l.Context().Err())
		}
		brief, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, err = Acquire(brief, b, "j", Options{})
		busy, _ := errors.AsType[*backend.BusyError](err)
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrBusy) || busy == nil || !strings.Contains(err.Error(), busy.Holders[0].Owner.Host) {
			t.Errorf("a second caller got %v", err)
		}
		for _, l := range []*Lock{l, l, {}, nil} {
			if err := l.Release(ctx); err != nil || !errors.Is(context.Cause(l.Context()), ErrReleased) {
				t.Errorf("release: %v, context: %v", err, context.Cause(l.Context()))
			}
		}
	})
}

func TestPanicReleases(t *testing.T) {
	b := memory()
	defer func() {
		r := recover()
		list, err := b.Inspect(t.Context(), "j")
		if r != "bug" || err != nil || len(list[0].Holders) > 0 || list[0].Last.Succeeded() {
			t.Errorf("recovered %v; the lock: %+v, %v", r, list, err)
		}
	}()
	_ = Do(t.Context(), b, "j", Options{}, func(context.Context, *Lock) error { panic("bug") })
}

func TestBadInput(t *testing.T) {
	for _, url := range []string{"", "/var/lock", "gopher://u:hunter2@h", "redis://u:hunter2@h?x=1"} {
		if _, err := Open(url); !errors.Is(err, backend.ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", url, err)
		}
	}
	for _, o := range []Options{{TTL: 30}, {TTL: -time.Second}, {Grace: -1}, {Mode: backend.Mode{Kind: backend.Slots}}} {
		if _, err := Acquire(t.Context(), memory(), "j", o); !errors.Is(err, backend.ErrInvalid) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	if _, err := Acquire(t.Context(), nil, "j", Options{}); !errors.Is(err, backend.ErrInvalid) {
		t.Errorf("without a service: %v", err)
	}
}

func TestConsulLeavesTheLoggerAlone(t *testing.T) {
	agent := httptest.NewServer(http.NotFoundHandler())
	defer agent.Close()
	before := log.Writer()
	b, err := Open("consul://" + agent.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	_, _ = b.Inspect(t.Context(), "j") // creates the client
	if log.Writer() != before {
		t.Error("the standard logger has another output")
	}
}
