package lock

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

const crowdSize = 3 * mostAsking

var (
	reader = Options{Mode: backend.Mode{Kind: backend.Shared}}
	writer = Options{}
)

// crowd is a lock service with goroutines that want the lock "j".
type crowd struct {
	backend.Backend
	t        *testing.T
	down     atomic.Bool
	inspects atomic.Int32
	calls    sync.WaitGroup
}

// inCrowd runs a test in virtual time, which fails if a goroutine is left. No queue may be left either.
func inCrowd(t *testing.T, test func(*testing.T, *crowd)) {
	virtualtime.Test(t, func(t *testing.T) {
		c := &crowd{t: t}
		c.Backend = (&memorytest.Server{Fail: func(bool) error { return c.failure() }}).Open("")
		test(t, c)
		c.calls.Wait()
		queuesMu.Lock()
		defer queuesMu.Unlock()
		for key := range queues {
			if key.service == c {
				t.Errorf("the queue of %q is left", key.name)
			}
		}
	})
}

func (c *crowd) failure() error {
	if c.down.Load() {
		return backend.ErrUnavailable
	}
	return nil
}

func (c *crowd) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	c.inspects.Add(1)
	if err := c.failure(); err != nil {
		return nil, err
	}
	return c.Backend.Inspect(ctx, names...)
}

func (c *crowd) hold(o Options) *Lock {
	c.t.Helper()
	l, err := Acquire(c.t.Context(), c, "j", o)
	if err != nil {
		c.t.Fatal(err)
	}
	return l
}

func (c *crowd) release(l *Lock) {
	if err := l.Release(c.t.Context()); err != nil {
		c.t.Error(err)
	}
}

// start lets n goroutines ask, one after the other. Each passes its number and its result to then, and releases the lock.
func (c *crowd) start(ctx context.Context, n int, o Options, then func(int, error)) {
	for i := range n {
		c.calls.Go(func() {
			l, err := Acquire(ctx, c, "j", o)
			then(i, err)
			c.release(l)
		})
		synctest.Wait()
	}
}

// wants returns a function for start that expects all these errors, or a success without any.
func (c *crowd) wants(all ...error) func(int, error) {
	return func(i int, err error) {
		if (err == nil) != (len(all) == 0) || slices.ContainsFunc(all, func(want error) bool { return !errors.Is(err, want) }) {
			c.t.Errorf("goroutine %d: %v, want %v", i, err, all)
		}
	}
}

func (c *crowd) listed() int {
	list, err := c.Backend.Inspect(c.t.Context(), "j")
	if err != nil {
		c.t.Fatal(err)
	}
	return len(list[0].Waiters)
}

func TestCrowdQueuesInOrder(t *testing.T) {
	inCrowd(t, func(t *testing.T, c *crowd) {
		holder := c.hold(writer)
		var order []int
		var mu sync.Mutex
		c.start(t.Context(), crowdSize, writer, func(i int, err error) {
			c.wants()(i, err)
			mu.Lock()
			order = append(order, i)
			mu.Unlock()
			time.Sleep(time.Millisecond)
		})
		time.Sleep(time.Minute)
		if n, inspects := c.listed(), c.inspects.Load(); n != mostAsking || inspects > 0 {
			t.Errorf("%d goroutines wait in the service, and the others have sent %d requests", n, inspects)
		}
		c.release(holder)
		c.calls.Wait()
		if len(order) != crowdSize || !slices.IsSorted(order) {
			t.Errorf("the order is %v", order)
		}
	})
}

func TestCrowdHoldsTogether(t *testing.T) {
	for _, o := range []Options{reader, {Mode: backend.Mode{Kind: backend.Slots, N: crowdSize}}} {
		inCrowd(t, func(t *testing.T, c *crowd) {
			holder := c.hold(writer)
			var missing sync.WaitGroup
			missing.Add(crowdSize)
			c.start(t.Context(), crowdSize, o, func(i int, err error) {
				c.wants()(i, err)
				missing.Done()
				missing.Wait()
			})
			c.release(holder)
		})
	}
}

func TestWriterAmongReadersKeepsItsPlace(t *testing.T) {
	inCrowd(t, func(t *testing.T, c *crowd) {
		holder := c.hold(writer)
		var done atomic.Int32
		read := func(i int, err error) {
			c.wants()(i, err)
			time.Sleep(time.Second)
			done.Add(1)
		}
		c.start(t.Context(), crowdSize, reader, read)
		c.start(t.Context(), 1, writer, func(_ int, err error) {
			if n := done.Load(); err != nil || n <= crowdSize-mostAsking || n >= crowdSize+mostAsking {
				t.Errorf("the writer came after %d readers: %v", n, err)
			}
		})
		c.start(t.Context(), crowdSize, reader, read)
		c.release(holder)
	})
}

// slowWriters is a service that exclusive requests take a second to reach.
type slowWriters struct{ backend.Backend }

func (s slowWriters) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	if req.Mode.Kind == backend.Exclusive {
		time.Sleep(time.Second)
	}
	return s.Backend.Acquire(ctx, req)
}

func TestFewReadersPassASlowWriter(t *testing.T) {
	inCrowd(t, func(t *testing.T, c *crowd) {
		c.Backend = slowWriters{c.Backend}
		var passed atomic.Int32
		c.start(t.Context(), 1, writer, func(_ int, err error) {
			if n := passed.Load(); err != nil || n >= mostAsking {
				t.Errorf("the writer came after %d later readers: %v", n, err)
			}
		})
		c.start(t.Context(), crowdSize, reader, func(i int, err error) {
			c.wants()(i, err)
			passed.Add(1)
		})
	})
}

func TestCrowdDelaysNobodyElse(t *testing.T) {
	inCrowd(t, func(t *testing.T, c *crowd) {
		holder := c.hold(writer)
		c.start(t.Context(), crowdSize, writer, c.wants())
		began := time.Now()
		_, err := Acquire(t.Context(), c, "j", Options{NoWait: true})
		if busy, _ := errors.AsType[*backend.BusyError](err); busy == nil || len(busy.Holders) != 1 {
			t.Errorf("NoWait: %v", err)
		}
		for name, b := range map[string]backend.Backend{"other": c, "j": memory()} {
			if err := Do(t.Context(), b, name, writer, func(context.Context, *Lock) error { return nil }); err != nil {
				t.Error(err)
			}
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("they waited for %v", waited)
		}
		c.release(holder)
	})
}

func TestCrowdTimesOut(t *testing.T) {
	inCrowd(t, func(t *testing.T, c *crowd) {
		holder := c.hold(Options{Reason: "backup"})
		c.start(t.Context(), mostAsking, writer, c.wants())
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c.start(ctx, crowdSize, writer, func(i int, err error) {
			c.wants(ErrBusy, context.DeadlineExceeded)(i, err)
			if busy, _ := errors.AsType[*backend.BusyError](err); busy == nil || busy.Holders[0].Owner.Reason != "backup" {
				t.Errorf("%v does not name the holder", err)
			}
		})
		time.Sleep(2 * time.Minute)
		if n := c.inspects.Load(); n != 1 {
			t.Errorf("%d requests explain the timeouts", n)
		}
		c.release(holder)
	})
}

func TestCrowdIsCancelledOrClosed(t *testing.T) {
	inCrowd(t, func(t *testing.T, c *crowd) {
		holder := c.hold(writer)
		enough := errors.New("enough")
		ctx, cancel := context.WithCancelCause(t.Context())
		c.start(ctx, crowdSize, writer, c.wants(enough))
		c.start(t.Context(), crowdSize, writer, c.wants(backend.ErrClosed))
		cancel(enough)
		time.Sleep(time.Second)
		if n := c.listed(); n != mostAsking {
			t.Errorf("%d goroutines have moved up", n)
		}
		c.Close()
		c.calls.Wait()
		c.release(holder)
	})
}

func TestCrowdGivesUpTogether(t *testing.T) {
	inCrowd(t, func(t *testing.T, c *crowd) {
		c.down.Store(true)
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		c.start(t.Context(), crowdSize, writer, c.wants(backend.ErrUnavailable))
		c.start(ctx, crowdSize, writer, c.wants(backend.ErrUnavailable, context.DeadlineExceeded))
		c.calls.Wait()
		// A goroutine that moves up just before its minute ends begins another one.
		if took := time.Since(began); took < time.Minute || took > 2*time.Minute+10*time.Second {
			t.Errorf("the last one gave up after %v", took)
		}
	})
}

func TestCrowdOutlastsAnOutageAfterAnAnswer(t *testing.T) {
	inCrowd(t, func(t *testing.T, c *crowd) {
		holder := c.hold(Options{TTL: time.Hour})
		ctx, cancel := context.WithCancel(t.Context())
		c.start(ctx, mostAsking, writer, c.wants(context.Canceled))
		time.Sleep(time.Minute)
		c.start(t.Context(), crowdSize, writer, c.wants())
		c.down.Store(true)
		cancel()                     // so the next ones begin to ask during the outage
		time.Sleep(90 * time.Second) // without the earlier answer, they would give up after a minute
		c.down.Store(false)
		c.release(holder)
	})
}

// unordered is a service without a queue, whose readers pass waiting writers.
type unordered struct{ backend.Backend }

func (u unordered) Limits() backend.Limits {
	limits := u.Backend.Limits()
	limits.Unordered = true
	return limits
}

func (u unordered) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	req.NoWait = true
	for {
		h, err := u.Backend.Acquire(ctx, req)
		if _, busy := errors.AsType[*backend.BusyError](err); !busy {
			return h, err
		}
		time.Sleep(time.Second)
	}
}

func TestReaderPassesWritersWithoutAQueue(t *testing.T) {
	inCrowd(t, func(t *testing.T, c *crowd) {
		c.Backend = unordered{c.Backend}
		first := c.hold(reader)
		c.start(t.Context(), crowdSize, writer, c.wants())
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c.start(ctx, 1, reader, c.wants())
		time.Sleep(2 * time.Minute)
		c.release(first)
	})
}

func TestServiceNeedNotBeComparable(t *testing.T) {
	type withList struct {
		backend.Backend
		_ []string
	}
	b := withList{Backend: memory()}
	if err := Do(t.Context(), b, "j", writer, func(context.Context, *Lock) error { return nil }); err != nil {
		t.Error(err)
	}
}
