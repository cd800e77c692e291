package backendtest

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/backend"
)

// RunCrowded tests one Backend with more locks and waiters than its server accepts connections.
//
// It lets b hold n locks with a waiter each, and gives one of them n more waiters. Meanwhile, the holders must be able to
// renew, and another client must be served. In the end, each waiter must get its lock, one at a time.
func RunCrowded(t *testing.T, n int, b, other backend.Backend) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*Patience)
	defer cancel()
	var waiting, ended sync.WaitGroup
	holds, inside := make([]backend.Hold, n), make([]atomic.Bool, n)
	request := func(lock int) backend.Request {
		req := Request(fmt.Sprint("j", lock), Exclusive)
		return req
	}
	wait := func(lock int) {
		req, begun := request(lock), sync.OnceFunc(waiting.Done)
		req.Waiting = func(backend.Wait) error { begun(); return nil }
		defer begun()
		h, err := b.Acquire(ctx, req)
		if err != nil {
			t.Errorf("waiter for %s: %v", req.Name, err)
			return
		}
		if inside[lock].Swap(true) {
			t.Errorf("%s has two holders", req.Name)
		}
		if _, err := h.Renew(ctx); err != nil {
			t.Errorf("renewal of %s after the wait: %v", req.Name, err)
		}
		inside[lock].Store(false)
		MustRelease(t, h)
	}
	for i := range n {
		holds[i] = MustAcquire(t, b, request(i))
		inside[i].Store(true)
	}
	waiting.Add(2 * n)
	for i := range n {
		ended.Go(func() { wait(i) })
		ended.Go(func() { wait(0) })
	}
	waiting.Wait()
	var renewals sync.WaitGroup
	for i, h := range holds {
		renewals.Go(func() {
			if _, err := h.Renew(ctx); err != nil {
				t.Errorf("renewal of j%d: %v", i, err)
			}
		})
	}
	renewals.Wait()
	MustBeBusy(t, other, request(0))
	for i, h := range holds {
		inside[i].Store(false)
		MustRelease(t, h)
	}
	ended.Wait()
}
