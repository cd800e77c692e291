//go:build testall

package etcd_test

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
)

// A watch reports nothing that happened before it began. Each subtest makes its change while the watch is on its way.
func TestChangeJustBeforeAWatch(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	near := open(t, server.URL()+"/x")

	// Reads of keys get readAnswer, unless that is empty. beforeWatch calls change while the first watch is held back.
	dial := func(t *testing.T, readAnswer string) (far backend.Backend, beforeWatch func(change func())) {
		arrived, proceed := make(chan struct{}), make(chan struct{})
		arrive := sync.OnceFunc(func() { close(arrived) })
		far = open(t, "etcd://"+proxy(t, server, func(path, body string) string {
			if path == "watch" {
				arrive()
				<-proceed
			} else if strings.Contains(body, "keys_only") {
				return readAnswer
			}
			return ""
		})+"/x")
		return far, func(change func()) {
			defer close(proceed)
			backendtest.Receive(t, arrived, "a watch")
			change()
		}
	}

	for name, tt := range map[string]struct {
		mode       backend.Mode
		holders    int
		readAnswer string
	}{
		"release":                   {backendtest.Exclusive, 1, ""},
		"release of one slot":       {backendtest.Slots(2), 2, ""},
		"release and a failed read": {backendtest.Exclusive, 1, "{"},
	} {
		t.Run(name, func(t *testing.T) {
			h := backendtest.MustAcquire(t, near, backendtest.Request(name, tt.mode))
			for range tt.holders - 1 {
				defer backendtest.MustRelease(t, backendtest.MustAcquire(t, near, backendtest.Request(name, tt.mode)))
			}
			far, beforeWatch := dial(t, tt.readAnswer)
			w := backendtest.Wait(t, far, backendtest.Request(name, tt.mode))
			beforeWatch(func() { backendtest.MustRelease(t, h) })
			backendtest.MustRelease(t, w.Hold(t))
		})
	}

	t.Run("revocation", func(t *testing.T) {
		far, beforeWatch := dial(t, "")
		h := backendtest.MustAcquire(t, far, request("revoked"))
		beforeWatch(func() {
			if _, err := near.Revoke(t.Context(), "revoked", h.Grant().Token, false); err != nil {
				t.Error(err)
			}
		})
		if err := backendtest.Receive(t, backend.Lost(h), "the loss"); !errors.Is(err, backend.ErrRevoked) {
			t.Errorf("%v, want %v", err, backend.ErrRevoked)
		}
	})

	t.Run("release between two servers", func(t *testing.T) {
		h := backendtest.MustAcquire(t, near, request("moves"))
		var watches atomic.Int32
		address := proxy(t, server, func(path, _ string) string {
			if path != "watch" {
				return ""
			}
			switch watches.Add(1) {
			case 1:
				return `{"result":{}}` // the stream begins, and breaks
			case 2:
				if err := h.Release(t.Context(), nil); err != nil {
					t.Error(err)
				}
			}
			return ""
		})
		backendtest.MustRelease(t, backendtest.MustAcquire(t, open(t, "etcd://"+address+","+address+"/x"), request("moves")))
	})
}
