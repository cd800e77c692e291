package backendtest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/renew"
	"github.com/dlock/dlock/testkit/relay"
)

// slowAnswer is shorter than the timeout of any attempt, but a few in a row are longer.
const slowAnswer = 1200 * time.Millisecond

// slowIsNotDown takes, renews, records and releases on a server that answers slowly and has dropped its connections. Each
// operation has its own client and lock, so that it has to connect first, and all of them can wait at the same time.
func slowIsNotDown(t *testing.T, e *env) {
	e.free(t, Request("first", Exclusive)) // creates the tables
	var all sync.WaitGroup
	defer all.Wait()
	for name, operation := range map[string]func(*testing.T, *slowClient, backend.Request){
		"take": takeSlowly, "renew": renewSlowly, "record": recordSlowly, "release": releaseSlowly,
	} {
		c := e.slowClient(t)
		all.Go(func() {
			t.Run(name, func(t *testing.T) { operation(t, c, NoWait(Request(name, Exclusive))) })
		})
	}
}

func takeSlowly(t *testing.T, c *slowClient, req backend.Request) {
	var h backend.Hold
	c.whileSlow(t, func() { h = MustAcquire(t, c, req) })
	MustRelease(t, h)
}

func renewSlowly(t *testing.T, c *slowClient, req backend.Request) {
	h := MustAcquire(t, c, req)
	due := h.Grant().Lease
	due.Sent = due.Sent.Add(-due.Every)
	c.whileSlow(t, func() {
		renewed := make(chan struct{})
		tell := sync.OnceFunc(func() { close(renewed) })
		keeper := renew.Keep(h, due, renew.Config{
			Lost:    backend.Lost(h),
			OnLease: func(backend.Lease) { tell() },
			OnError: func(err error) { t.Logf("renewal: %v", err) },
		})
		defer keeper.Stop()
		select {
		case <-renewed:
		case loss := <-keeper.Lost():
			t.Fatalf("the job is stopped: %v", loss.Err)
		case <-time.After(Patience):
			t.Fatal("no renewal has succeeded")
		}
	})
	MustRelease(t, h)
}

func recordSlowly(t *testing.T, c *slowClient, req backend.Request) {
	const text = `{"slow":true}`
	h := MustAcquire(t, c, req)
	store := c.Backend.(backend.PeriodStore)
	write := func(ctx context.Context) error {
		old, err := store.LoadPeriod(ctx, req.Name)
		if err != nil {
			return err
		}
		swapped, err := store.SwapPeriod(ctx, req.Name, old, []byte(text), time.Hour)
		if err == nil && !swapped {
			return errConflict
		}
		return err
	}
	c.whileSlow(t, func() {
		// On ZooKeeper this takes many slow answers in a row, and a pause of the server makes it start again.
		ctx, cancel := context.WithTimeout(t.Context(), 3*Patience)
		defer cancel()
		if err := retry.Do(ctx, retry.Record, write); err != nil {
			t.Fatalf("the record is not written: %v", errors.Join(err, ctx.Err()))
		}
	})
	mustLoadPeriod(t, store, req.Name, text)
	MustRelease(t, h)
}

// errConflict asks for another attempt, since a late write of an earlier one may have changed the record.
var errConflict = &backend.ServiceError{Msg: "the record has changed", Kind: backend.ErrUnavailable}

func releaseSlowly(t *testing.T, c *slowClient, req backend.Request) {
	h := MustAcquire(t, c, req)
	c.whileSlow(t, func() { MustRelease(t, h) })
	MustRelease(t, MustAcquire(t, c, Request(req.Name, Exclusive)))
}

// slowClient reaches each server through a relay.
type slowClient struct {
	backend.Backend
	relays []*relay.Relay
}

func (e *env) slowClient(t *testing.T) *slowClient {
	c := new(slowClient)
	c.Backend = e.DialVia(func(addr string) string {
		r := relay.New(t, addr)
		c.relays = append(c.relays, r)
		return r.Addr()
	})
	t.Cleanup(func() { c.Close() })
	return c
}

// whileSlow drops the connections, unless the lock would end with them, and delays every answer during the operation.
//
// An operation may also succeed by luck, after its timeout has grown. So the service must have reported the slow answers.
func (c *slowClient) whileSlow(t *testing.T, operation func()) {
	t.Helper()
	for _, r := range c.relays {
		if !c.Limits().EndsWithConnection {
			r.Refuse()
		}
		r.DelayReplies(slowAnswer)
		defer r.Pass()
	}
	operation()
	isKnownSlow := func(r *relay.Relay) bool { return retry.Timeout(r.Addr(), 0) >= slowAnswer }
	if !slices.ContainsFunc(c.relays, isKnownSlow) {
		t.Error("the timeouts have learned nothing: report each round trip with retry.Sent and Answered")
	}
}
