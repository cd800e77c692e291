//go:build testall

package consul_test

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

// outpaced returns a client that loses every race that it can lose. Before each of its transactions, another client
// takes and releases the lock, unless that one is refused or yields.
func outpaced(t *testing.T, server *consultest.Server, name string, mode backend.Mode) backend.Backend {
	var reads atomic.Int32 // in a row. Only a start that yields sends several
	near := newGateway(t, server, func(_ http.ResponseWriter, _ *http.Request, ops api.TxnOps) bool {
		if len(ops) > 0 && ops[0].KV.Verb == api.KVGetTree {
			reads.Add(1)
		} else {
			reads.Store(0)
		}
		return false
	})
	var running atomic.Bool
	var runs sync.WaitGroup
	t.Cleanup(runs.Wait)
	return newGateway(t, server, func(_ http.ResponseWriter, _ *http.Request, ops api.TxnOps) bool {
		if len(ops) > 0 && !running.Swap(true) {
			runs.Go(func() {
				defer running.Store(false)
				h, err := near.Acquire(context.Background(), backendtest.NoWait(backendtest.Request(name, mode)))
				if err == nil {
					err = h.Release(context.Background(), nil)
				}
				if err != nil && mode != backendtest.Exclusive {
					t.Errorf("a nearby run: %v", err)
				}
			})
		}
		backendtest.Poll(backendtest.Patience, func() bool { return !running.Load() || reads.Load() > 1 })
		return false
	})
}

func TestDistantHostGetsItsTurn(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	near := open(t, server.URL()+"/x", "")
	t.Cleanup(func() { near.Close() })
	yieldKey := func(name string) string { return "x.dlock/" + name + "/yield" }
	mustNotYield := func(t *testing.T, name string) {
		t.Helper()
		if key, _, err := server.Client().KV().Get(yieldKey(name), nil); key != nil || err != nil {
			t.Errorf("key %+v, error %v", key, err)
		}
	}

	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(10)} {
		t.Run("a free lock/"+mode.String(), func(t *testing.T) {
			req := backendtest.NoWait(backendtest.Request(uuid.NewString(), mode))
			backendtest.MustRelease(t, backendtest.MustAcquire(t, outpaced(t, server, req.Name, mode), req))
			mustNotYield(t, req.Name)
		})
	}
	for _, mode := range []backend.Mode{backendtest.Shared, backendtest.Slots(10)} {
		t.Run("beside a long job/"+mode.String(), func(t *testing.T) {
			req := backendtest.NoWait(backendtest.Request(uuid.NewString(), mode))
			backendtest.MustAcquire(t, near, backendtest.Request(req.Name, mode))
			h := backendtest.MustAcquire(t, outpaced(t, server, req.Name, mode), req)
			if err := h.(backend.Detacher).Detach(t.Context(), time.Hour, nil); err != nil {
				t.Error(err)
			}
			mustNotYield(t, req.Name)
		})
	}

	for _, mode := range []backend.Mode{backendtest.Shared, backendtest.Slots(10)} {
		t.Run("a canceled start takes back its request to yield/"+mode.String(), func(t *testing.T) {
			name := uuid.NewString()
			backendtest.MustAcquire(t, near, backendtest.Request(name, mode))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			far := newGateway(t, server, func(out http.ResponseWriter, _ *http.Request, ops api.TxnOps) bool {
				if !writesLock(ops) {
					return false
				}
				if key, _, _ := server.Client().KV().Get(yieldKey(name), nil); key != nil {
					cancel()
				}
				http.Error(out, `{"Errors":[{"What":"index is stale"}]}`, http.StatusConflict)
				return true
			})
			if _, err := far.Acquire(ctx, backendtest.Request(name, mode)); !errors.Is(err, context.Canceled) {
				t.Errorf("error: %v", err)
			}
			backendtest.Eventually(t, "the yield key is gone", func() bool {
				key, _, err := server.Client().KV().Get(yieldKey(name), nil)
				return key == nil && err == nil
			})
		})
	}

	t.Run("a dead process's request to yield costs no run", func(t *testing.T) {
		req := backendtest.NoWait(backendtest.Request(uuid.NewString(), backendtest.Shared))
		apply(t, server.Client(), &api.KVTxnOp{Verb: api.KVSet, Key: yieldKey(req.Name)})
		backendtest.Acquire(t, near, req).Hold(t)
		mustNotYield(t, req.Name)
	})

	t.Run("a wait that ends after lost races reports no outage", func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		over := errors.New("the wait is over")
		var takes atomic.Int32
		far := newGateway(t, server, func(out http.ResponseWriter, _ *http.Request, ops api.TxnOps) bool {
			if !writesLock(ops) {
				return false
			}
			if takes.Add(1) > 2 {
				cancel(over)
			}
			http.Error(out, `{"Errors":[{"What":"index is stale"}]}`, http.StatusConflict)
			return true
		})
		_, err := far.Acquire(ctx, backendtest.Request(uuid.NewString(), backendtest.Shared))
		if !errors.Is(err, over) || errors.Is(err, backend.ErrUnavailable) {
			t.Errorf("error: %v", err)
		}
	})

	t.Run("silence after a lost race is an outage", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var takes atomic.Int32
		far := newGateway(t, server, func(out http.ResponseWriter, in *http.Request, ops api.TxnOps) bool {
			if !writesLock(ops) {
				return false
			}
			if takes.Add(1) > 1 {
				time.Sleep(retry.LockTimeout * 9 / 10) // the wait ends within the attempt that has lost the race
				cancel()
				<-in.Context().Done()
			}
			http.Error(out, `{"Errors":[{"What":"index is stale"}]}`, http.StatusConflict)
			return true
		})
		if _, err := far.Acquire(ctx, backendtest.Request(uuid.NewString(), backendtest.Shared)); !errors.Is(err, backend.ErrUnavailable) {
			t.Errorf("error: %v", err)
		}
	})
}
