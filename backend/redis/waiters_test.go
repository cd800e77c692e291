//go:build testall

package redis

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

func TestDeadWaiterDoesNotCount(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	b, client := at(t, s.Addr()), s.Client()
	request := func() backend.Request { return leaseOf("job", backendtest.Exclusive, time.Hour) }
	backendtest.MustAcquire(t, b, request())
	if _, err := newWaiter(t, b, client, request()).Try(t.Context()); !errors.As(err, new(*backend.BusyError)) {
		t.Fatal(err)
	}
	if w := backendtest.InspectOne(t, b, "job").Waiters; len(w) != 1 || !w[0].Alive {
		t.Errorf("waiters %+v, want one that is alive", w)
	}
	redistest.Do(t, client, "client", "kill", "type", "pubsub")
	if w, busy := backendtest.InspectOne(t, b, "job").Waiters, backendtest.MustBeBusy(t, b, request()); len(w)+busy.Ahead != 0 {
		t.Errorf("waiters %+v, %d ahead", w, busy.Ahead)
	}
}

func TestCancellingSparesOtherRequests(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	n, admin := &Node{at(t, s.Addr())}, s.Client()
	pop := func(ctx context.Context, key string) <-chan error {
		done := make(chan error, 1)
		go func() {
			_, err := n.Do(ctx, []any{"blpop", key, 0})
			done <- err
		}()
		return done
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancelled, other := pop(ctx, "a"), pop(t.Context(), "b")
	backendtest.Eventually(t, "both wait", func() bool { return field(admin.Info(t.Context(), "clients").Val(), "blocked_clients") == "2" })
	cancel()
	fails(t, backendtest.Receive(t, cancelled, "the cancelled request"), backend.ErrNoAnswer, "does not answer")
	redistest.Do(t, admin, "rpush", "b", "x")
	if err := backendtest.Receive(t, other, "the other request"); err != nil {
		t.Error(err)
	}
}
