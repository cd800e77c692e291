//go:build testall

package consul_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

func TestCanceledTakeLeavesNothing(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	client, near := server.Client(), open(t, server.URL()+"/x", "")
	t.Cleanup(func() { near.Close() })

	for moment, path := range map[string]string{"before the withdrawal": "/v1/txn", "just before its session ends": "/v1/session/destroy"} {
		for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)} {
			t.Run("the take arrives "+moment+"/"+mode.String(), func(t *testing.T) {
				req := backendtest.Request(uuid.NewString(), mode)
				scope := cleanup.Scope{Group: new(cleanup.Group), Outage: time.Minute, Request: req}
				ctx, cancel := context.WithCancel(cleanup.With(t.Context(), scope))
				defer cancel()
				var late atomic.Pointer[api.TxnOps]
				var delivered atomic.Bool
				far := newGateway(t, server, func(_ http.ResponseWriter, r *http.Request, ops api.TxnOps) bool {
					if writesLock(ops) && late.CompareAndSwap(nil, &ops) {
						cancel()
						<-r.Context().Done()
						return true
					}
					if take := late.Load(); take != nil && strings.HasPrefix(r.URL.Path, path) && !delivered.Swap(true) {
						if _, _, _, err := client.Txn().Txn(*take, nil); err != nil {
							t.Error(err)
						}
					}
					return false
				})
				_, err := far.Acquire(ctx, req)
				if left := scope.Group.Wait(t.Context()); err == nil || len(left) > 0 || !delivered.Load() {
					t.Fatalf("error %v, left %v, delivered: %v", err, left, delivered.Load())
				}

				if last := backendtest.InspectOne(t, near, req.Name).Last; last != nil {
					t.Errorf("a run was recorded: %+v", last)
				}
				sessions, _, err := client.Session().List(nil)
				if err != nil {
					t.Fatal(err)
				}
				for _, s := range sessions {
					if strings.Contains(s.Name, req.Name) {
						t.Errorf("the session %q is left", s.Name)
					}
				}
				backendtest.MustAcquire(t, near, backendtest.NoWait(backendtest.Request(req.Name, backendtest.Exclusive)))
			})
		}
	}
}
