package backendtest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
)

func slotsWaitForAnyHolder(t *testing.T, e *env) {
	for _, owned := range e.owned() {
		request := func() backend.Request { return owned.apply(Request("j", Slots(2))) }
		holds := []backend.Hold{e.acquire(t, request()), e.acquire(t, request())}
		for i := range holds {
			next := e.wait(t, request(), 1)
			MustRelease(t, holds[i])
			holds[i] = next.Hold(t)
		}
		for _, h := range holds {
			MustRelease(t, h)
		}
	}
}

func noWaitIsBusyAtOnce(t *testing.T, e *env) {
	h := e.acquire(t, Request("j", Exclusive))
	silent := func() backend.Request { // a token is used up if a paused server has made it withdraw
		req := Request("j", Exclusive)
		req.Waiting = func(backend.Wait) error { t.Error("it does not wait, and says that it does"); return nil }
		return req
	}
	busy := e.busy(t, silent())
	onlyHolder(t, busy, h)
	if busy.Ahead != 0 {
		t.Errorf("%d ahead, want none", busy.Ahead)
	}
	next := e.wait(t, Request("j", Exclusive), 1)
	// After a pause of the server, the waiter may have to queue again.
	Eventually(t, "the waiter counts as ahead", func() bool { return e.busy(t, silent()).Ahead == e.ahead(1) })
	MustRelease(t, h)
	MustRelease(t, next.Hold(t))
	e.free(t, silent())
}

func waitingIsReportedOnce(t *testing.T, e *env) {
	untilInOrder(t, func(name string) bool {
		req := Request(name, Exclusive)
		reports := make(chan backend.Wait, 100)
		req.Waiting = func(w backend.Wait) error { reports <- w; return nil }
		MustRelease(t, e.acquire(t, req)) // without a wait
		h := e.acquire(t, Request(name, Exclusive))
		began := time.Now()
		first := e.wait(t, Request(name, Exclusive), 1)
		req.Token = uuid.NewString()
		second := Acquire(t, e.client(t), req)
		report := Receive(t, reports, "the beginning of the wait")
		if report.Ahead < e.ahead(1) && wasSlow(began) {
			return false
		}
		onlyHolder(t, &backend.BusyError{Holders: report.Holders}, h)
		if report.Ahead != e.ahead(1) {
			t.Errorf("%d ahead, want %d", report.Ahead, e.ahead(1))
		}
		MustRelease(t, h)
		releaseInAnyOrder(t, first, second)
		if n := len(reports); n != 0 {
			t.Errorf("%d reports too many", n)
		}
		return true
	})
}

func refusedWait(t *testing.T, e *env) {
	h := e.acquire(t, Request("j", Exclusive))
	refusal := errors.New("it would be a deadlock")
	req := Request("j", Exclusive)
	req.Waiting = func(backend.Wait) error { return refusal }
	_, err := acquireOrWithdraw(t.Context(), e.client(t), req)
	mustBe(t, "a refused wait", err, refusal)
	e.queueIsEmpty(t)
	MustRelease(t, h)
	e.free(t, Request("j", Exclusive))
}

func (e *env) queueIsEmpty(t *testing.T) {
	t.Helper()
	if s := InspectOne(t, e.client(t), "j"); len(s.Waiters) != 0 {
		t.Errorf("waiters left: %+v", s.Waiters)
	}
}

// cancel cancels a waiter, and waits until it has withdrawn its request.
func (e *env) cancel(t *testing.T, w *Waiter) {
	t.Helper()
	enough := errors.New("enough")
	w.Cancel(enough)
	mustBe(t, "a cancelled wait", w.Err(t), enough)
	w.withdrawal.Wait(t.Context())
}

func cancelledWaiter(t *testing.T, e *env) {
	h := e.acquire(t, Request("j", Exclusive))
	b := e.client(t)
	for range 20 { // at once, and so at different points of the wait
		e.cancel(t, Wait(t, b, Request("j", Exclusive)))
	}
	e.queueIsEmpty(t)
	e.cancel(t, e.wait(t, Request("j", Exclusive), 1))
	e.queueIsEmpty(t)
	next := e.wait(t, Request("j", Exclusive), 1)
	MustRelease(t, h)
	MustRelease(t, next.Hold(t))
}

// Crowd is a number of clients that wait for one lock, and then have it one after the other.
type Crowd struct {
	entered, left chan time.Time
	all           sync.WaitGroup
}

// NewCrowd takes a lock, and lets n clients wait for it with the request req. Later, each holds the lock for the time hold. open
// makes the clients. NewCrowd returns when all are in the queue.
func NewCrowd(t testing.TB, open func() backend.Backend, req backend.Request, n int, hold time.Duration) (*Crowd, backend.Hold) {
	t.Helper()
	client := func() backend.Backend {
		b := open()
		t.Cleanup(func() { b.Close() })
		return b
	}
	first, exclusive := client(), req
	exclusive.Mode = Exclusive
	exclusive.TTL = time.Hour // nobody renews it while the queue fills
	h := MustAcquire(t, first, exclusive)
	c := &Crowd{entered: make(chan time.Time, n), left: make(chan time.Time, n)}
	// Joining may read the whole queue. If all did that at once, they would time each other out on a busy machine.
	const joinTogether = 10
	for started := 1; started <= n; started++ {
		b, req := client(), req
		req.Token = uuid.NewString()
		c.all.Go(func() { c.wait(t, b, req, hold) })
		if started%joinTogether == 0 || started == n {
			Eventually(t, "all wait in the queue", func() bool { return len(InspectOne(t, first, req.Name).Waiters) == started })
		}
	}
	return c, h
}

func (c *Crowd) wait(t testing.TB, b backend.Backend, req backend.Request, hold time.Duration) {
	h, err := b.Acquire(t.Context(), req)
	if err != nil {
		t.Error(err)
		return
	}
	c.entered <- time.Now()
	time.Sleep(hold)
	c.left <- time.Now()
	if err := h.Release(context.Background(), nil); err != nil {
		t.Error(err)
	}
}

// Drain releases the lock of the caller, and returns when all clients have had it.
func (c *Crowd) Drain(t testing.TB, h backend.Hold) {
	t.Helper()
	MustRelease(t, h)
	c.all.Wait()
}

// Measure is Drain for a benchmark. It reports the times from one holder to the next, and the time for all clients as a
// multiple of the time that they held the lock.
func (c *Crowd) Measure(b *testing.B, h backend.Hold) {
	b.Helper()
	start := time.Now()
	c.Drain(b, h)
	took, held, last := time.Since(start), time.Duration(0), start
	close(c.entered)
	close(c.left)
	var all []time.Duration
	for at := range c.entered {
		all = append(all, at.Sub(last))
		last = <-c.left
		held += last.Sub(at)
	}
	slices.Sort(all)
	b.ReportMetric(float64(all[len(all)/2].Microseconds())/1000, "p50-ms")
	b.ReportMetric(float64(all[len(all)*99/100].Microseconds())/1000, "p99-ms")
	b.ReportMetric(took.Seconds()/held.Seconds(), "times-ideal")
}
