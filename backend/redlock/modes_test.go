//go:build testall

package redlock

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

// without returns a client that cannot reach one of the servers.
func (s servers) without(t *testing.T, i int) *Backend {
	relays, addrs := behindRelays(t, s)
	relays[i].Refuse()
	return use(t, addrs)
}

// TestSlotsOnDifferentMajorities lets three clients reach two servers each. With a count on each server, all three
// would get one of the two slots.
func TestSlotsOnDifferentMajorities(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	request := func() backend.Request { return backendtest.Request("j", backendtest.Slots(2)) }
	first := backendtest.MustAcquire(t, s.without(t, 0), request())
	second := backendtest.MustAcquire(t, s.without(t, 1), request())
	backendtest.MustBeBusy(t, s.without(t, 2), request())
	mustRenew(t, second)
	backendtest.MustRelease(t, first)
	backendtest.MustAcquire(t, s.without(t, 2), request())
}

func TestManySlots(t *testing.T) {
	t.Parallel()
	b, mode := use(t, start(t, 3).addrs()), backendtest.Slots(math.MaxInt)
	for range 2 {
		mustRenew(t, backendtest.MustAcquire(t, b, backendtest.Request("j", mode)))
	}
	if h := backendtest.InspectOne(t, b, "j").Holders; len(h) != 2 || h[0].Mode != mode {
		t.Errorf("holders %+v", h)
	}
}

// TestSimultaneousReaders checks that each reader has its own fencing token, and that exactly one starts the period.
func TestSimultaneousReaders(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	old, err := use(t, s.addrs()).LoadPeriod(t.Context(), "j")
	if err != nil {
		t.Fatal(err)
	}
	var fences sync.Map
	var all sync.WaitGroup
	winners := make(chan int, 9)
	for i := range cap(winners) {
		b := s.without(t, i%3)
		all.Go(func() {
			h, err := b.Acquire(t.Context(), backendtest.Request("j", backendtest.Shared))
			swapped, swapErr := b.SwapPeriod(t.Context(), "j", old, fmt.Append(nil, i), time.Hour)
			if err = errors.Join(err, swapErr); err != nil {
				t.Error(err)
			} else if _, twice := fences.Swap(h.Grant().Fence, i); twice {
				t.Error("two readers have the same fencing token")
			}
			if swapped {
				winners <- i
			}
		})
	}
	all.Wait()
	if len(winners) != 1 {
		t.Errorf("%d readers started the period", len(winners))
	}
}

func TestRunsOfAllModes(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	b := use(t, s.addrs())
	for i, tt := range []struct {
		mode backend.Mode
		ran  *backend.Result // nil for a crash
	}{
		{backendtest.Shared, &backend.Result{}},
		{backendtest.Exclusive, &backend.Result{ExitCode: 1}},
		{backendtest.Slots(2), nil},
		{backendtest.Exclusive, nil},
		{backendtest.Shared, &backend.Result{ExitCode: 2}},
	} {
		req := backendtest.Request("j", tt.mode)
		req.Owner.Host = fmt.Sprint(i)
		h := backendtest.MustAcquire(t, b, req)
		s.eventuallyHeld(t)
		if tt.ran == nil {
			s.do(t, 0, "pexpire", lockKey, 1)
		} else if err := h.Release(t.Context(), tt.ran); err != nil {
			t.Fatal(err)
		}
		s.eventuallyFree(t)
		last := backendtest.InspectOne(t, b, "j").Last
		if last == nil || last.Host != req.Owner.Host || fmt.Sprint(last.Result) != fmt.Sprint(tt.ran) || !last.Tracked || last.SinceSuccess() == 0 {
			t.Errorf("after run %d: %+v", i, last)
		}
	}
}

// TestLateConfirmKeepsTheSlot delivers the confirmation of a failed attempt after a later attempt has won another slot.
func TestLateConfirmKeepsTheSlot(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	b := s.without(t, 2)
	h := backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Slots(2))).(*hold)
	earlier := h.client
	earlier.claim.slot = 3 - h.claim.slot
	if _, err := earlier.confirm(1, history{Fence: 1})(t.Context(), b.servers[0]); err == nil {
		t.Error("the server has accepted it")
	}
	mustRenew(t, h)
}
