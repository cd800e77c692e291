package backendtest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
)

// crowdSize is more than twice the number of waiters in a row of PostgreSQL, so that most are in its overflow.
const crowdSize = 20

// leaveLimit is how long a direct user of a backend tries to leave the queue. That must be enough in virtual time.
const leaveLimit = time.Second

// waitersLeaveTogether cancels a crowd at three moments. Each waiter has its own client, as a process has.
func waitersLeaveTogether(t *testing.T, e *env) {
	clients := make([]backend.Backend, crowdSize)
	if e.SlowTogether {
		clients = clients[:1]
	}
	for i := range clients {
		clients[i] = e.client(t)
	}
	for _, moment := range []string{"joining", "waiting", "hand-over"} {
		req := Request(moment, Exclusive)
		holder := e.acquire(t, req)
		c := joinTogether(t, clients, req.Name, moment == "joining")
		if moment != "joining" {
			e.allListed(t, req.Name, len(clients))
		}
		canceled := time.Now()
		c.cancel()
		if moment == "hand-over" {
			MustRelease(t, holder)
		}
		c.all.Wait()
		if took := time.Since(canceled); took >= leaveLimit && e.Bubble != nil {
			t.Errorf("%s: the waiters needed %v to leave", moment, took)
		}
		for _, w := range InspectOne(t, clients[0], req.Name).Waiters {
			t.Errorf("%s: waiter %s has returned, but is still in the queue", moment, w.Owner.Reason)
		}
		if moment != "hand-over" {
			MustRelease(t, holder)
		}
		e.free(t, Request(req.Name, Exclusive)) // Inspect hides the entries of waiters that are not connected
	}
}

// allListed waits until the service lists n waiters, in any order.
func (e *env) allListed(t *testing.T, name string, n int) {
	t.Helper()
	b := e.client(t)
	Eventually(t, "the waiters are in the queue", func() bool { return len(InspectOne(t, b, name).Waiters) == e.ahead(n) })
}

// leavers are waiters with a common context. The Reason of each is its number.
type leavers struct {
	cancel func()
	all    sync.WaitGroup
}

// joinTogether lets all clients ask at once. It returns when all wait, or with early when half of them do.
func joinTogether(t *testing.T, clients []backend.Backend, name string, early bool) *leavers {
	ctx, cancel := context.WithCancel(t.Context())
	c := &leavers{cancel: cancel}
	t.Cleanup(c.all.Wait) // before the clients are closed
	begun := make(chan struct{}, len(clients))
	for i, b := range clients {
		req := Request(name, Exclusive)
		req.Owner.Reason = strconv.Itoa(i)
		begin := sync.OnceFunc(func() { begun <- struct{}{} })
		req.Waiting = func(backend.Wait) error { begin(); return nil }
		c.all.Go(func() {
			h, err := acquireOrWithdraw(ctx, b, req)
			if err == nil {
				MustRelease(t, h)
			} else if !errors.Is(err, context.Canceled) {
				t.Errorf("waiter %d: %v", i, err)
			}
		})
	}
	n := len(clients)
	if early {
		n = (n + 1) / 2
	}
	for i := range n {
		Receive(t, begun, fmt.Sprintf("the wait of %d clients", i+1))
	}
	return c
}
