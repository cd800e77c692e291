package backendtest

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/relay"
)

// lostReplyKeepsOneFence checks that a job, its steps and Inspect agree on the fencing token after a repeated take. Otherwise
// fenced storage would reject the job's writes once a step has written.
func lostReplyKeepsOneFence(t *testing.T, e *env) {
	observer := e.DialVia(func(addr string) string { return addr })
	defer observer.Close()
	for _, owned := range e.owned() {
		for _, mode := range []backend.Mode{Exclusive, Shared, Slots(2)} {
			if !e.supports(mode) {
				continue
			}
			req := owned.apply(Request(owned.name+"-"+string(mode.Kind), mode))
			h := e.acquireDespiteLostReply(t, observer, req)
			fence := h.Grant().Fence
			if holders := InspectOne(t, observer, req.Name).Holders; len(holders) != 1 || holders[0].Fence != fence {
				t.Errorf("%s: the job has the fencing token %d, but inspect shows %+v", req.Name, fence, holders)
			}
			if req.Detached {
				step, err := observer.Attach(t.Context(), req.Name, req.Token, 0)
				if err != nil {
					t.Fatalf("%s: attach: %v", req.Name, err)
				}
				if got := step.Grant().Fence; got != fence {
					t.Errorf("%s: the job has the fencing token %d, but its step has %d", req.Name, fence, got)
				}
			}
			MustRelease(t, h)
		}
	}
}

// acquireDespiteLostReply takes a free lock. Once the observer sees it held, each server's next reply is lost.
func (e *env) acquireDespiteLostReply(t *testing.T, observer backend.Backend, req backend.Request) backend.Hold {
	ctx, acquired := context.WithCancel(t.Context())
	var cuts sync.WaitGroup
	defer cuts.Wait()
	defer acquired()
	var lost atomic.Bool
	b := e.DialVia(func(addr string) string {
		r := relay.New(t, addr)
		holding := r.HoldReplyWhen(func() bool {
			list, err := observer.Inspect(ctx, req.Name)
			for backend.Retryable(err) && ctx.Err() == nil {
				list, err = observer.Inspect(ctx, req.Name)
			}
			return err == nil && len(list[0].Holders) > 0 && ctx.Err() == nil
		})
		cuts.Go(func() {
			select {
			case <-holding:
				lost.Store(true)
				r.Cut()
			case <-ctx.Done():
				r.Pass()
			}
		})
		return r.Addr()
	})
	t.Cleanup(func() { b.Close() })
	h := MustAcquire(t, b, req)
	if !lost.Load() {
		t.Errorf("%s: no reply was lost", req.Name)
	}
	return h
}
