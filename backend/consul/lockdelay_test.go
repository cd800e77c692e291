package consul_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

// gateway is a Backend for the prefix x behind a proxy.
type gateway struct {
	backend.Backend
	url         string
	connections atomic.Int32
}

// newGateway passes requests on to a server, unless answered reports that it has answered them.
func newGateway(t *testing.T, server *consultest.Server, answered func(http.ResponseWriter, *http.Request, api.TxnOps) bool) *gateway {
	pass := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Addr()})
	pass.ErrorLog = log.New(io.Discard, "", 0)
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		var ops api.TxnOps
		_ = json.Unmarshal(body, &ops) // not every request is a transaction
		if !answered(w, r, ops) {
			pass.ServeHTTP(w, r)
		}
	}))
	g := &gateway{url: "consul://" + proxy.Listener.Addr().String() + "/x"}
	g.Backend = open(t, g.url, "")
	proxy.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			g.connections.Add(1)
		case http.StateClosed:
			g.connections.Add(-1)
		}
	}
	proxy.Start()
	t.Cleanup(func() {
		g.Close()
		proxy.Config.Close()
	})
	return g
}

// writesLock reports whether a transaction changes the key of a lock.
func writesLock(ops api.TxnOps) bool {
	return slices.ContainsFunc(ops, func(o *api.TxnOp) bool {
		return strings.HasSuffix(o.KV.Key, "/.lock") && slices.Contains([]api.KVOp{api.KVLock, api.KVCAS, api.KVDelete}, o.KV.Verb)
	})
}

// window imitates the worst moment for a session to end: after Consul has tested the lock-delay for a take, and before it
// commits that take. So the first take finds the holder's keys gone, and only later ones are refused.
type window struct {
	t      *testing.T
	client *api.Client
	name   string
	holder func() backend.Hold // called during the first take
	passed atomic.Bool
}

func (w *window) lockKey() string { return "x/" + w.name + "/.lock" }

func (w *window) deleteEntry(h backend.Hold) {
	if _, err := w.client.KV().DeleteTree("x.dlock/"+w.name+"/"+h.Grant().Token, nil); err != nil {
		w.t.Error(err)
	}
}

func (w *window) answered(out http.ResponseWriter, _ *http.Request, ops api.TxnOps) bool {
	if !slices.ContainsFunc(ops, func(o *api.TxnOp) bool { return o.KV.Verb == api.KVLock && o.KV.Key == w.lockKey() }) {
		return false
	}
	if w.passed.Swap(true) {
		http.Error(out, `{"Errors":[{"What":"failed to lock key due to lock delay"}]}`, http.StatusConflict)
		return true
	}
	w.deleteEntry(w.holder())
	if _, err := w.client.KV().Delete(w.lockKey(), nil); err != nil {
		w.t.Error(err)
	}
	return false
}

func TestNoTakeSlipsPastTheLockDelay(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	near := open(t, server.URL()+"/x", "")
	t.Cleanup(func() { near.Close() })
	newWindow := func(t *testing.T, held backend.Mode) *window {
		w := &window{t: t, client: server.Client(), name: uuid.NewString()}
		w.holder = sync.OnceValue(func() backend.Hold { return backendtest.MustAcquire(t, near, backendtest.Request(w.name, held)) })
		return w
	}
	exclusive, shared, slots := backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)

	for _, m := range []struct{ held, next backend.Mode }{
		{exclusive, exclusive}, {exclusive, shared}, {exclusive, slots}, {shared, exclusive}, {shared, slots},
	} {
		t.Run(fmt.Sprintf("%v after %v", m.next, m.held), func(t *testing.T) {
			t.Run("the holder was there first", func(t *testing.T) {
				w := newWindow(t, m.held)
				w.holder()
				backendtest.MustBeBusy(t, newGateway(t, server, w.answered), backendtest.Request(w.name, m.next))
			})
			t.Run("the holder overtakes the start", func(t *testing.T) {
				w := newWindow(t, m.held)
				backendtest.MustBeBusy(t, newGateway(t, server, w.answered), backendtest.Request(w.name, m.next))
			})
			t.Run("no holder overtakes a start whose first transaction failed", func(t *testing.T) {
				name := uuid.NewString()
				var failed atomic.Bool
				far := newGateway(t, server, func(out http.ResponseWriter, _ *http.Request, ops api.TxnOps) bool {
					if len(ops) > 0 && !failed.Swap(true) {
						out.WriteHeader(http.StatusTooManyRequests)
						return true
					}
					if writesLock(ops) {
						backendtest.MustBeBusy(t, near, backendtest.Request(name, m.held))
					}
					return false
				})
				backendtest.MustAcquire(t, far, backendtest.NoWait(backendtest.Request(name, m.next)))
			})
		})
	}

	for what, tt := range map[string]struct {
		held backend.Mode
		wake func(*window, http.ResponseWriter) (answered bool)
	}{
		"a waiter whose query fails": {exclusive, func(_ *window, out http.ResponseWriter) bool {
			out.WriteHeader(http.StatusInternalServerError)
			return true
		}},
		"a waiter behind a reader whose session ends before the group's": {shared, func(w *window, _ http.ResponseWriter) bool {
			w.deleteEntry(w.holder())
			return false
		}},
	} {
		t.Run(what, func(t *testing.T) {
			w := newWindow(t, tt.held)
			w.holder()
			var queries atomic.Int32
			far := newGateway(t, server, func(out http.ResponseWriter, r *http.Request, ops api.TxnOps) bool {
				if r.URL.Query().Has("wait") && queries.Add(1) == 1 {
					return tt.wake(w, out)
				}
				return queries.Load() > 0 && w.answered(out, r, ops)
			})
			waiter := backendtest.Wait(t, far, backendtest.Request(w.name, exclusive))
			backendtest.Eventually(t, "another query", func() bool { return queries.Load() > 1 })
			waiter.StillWaits(t)
		})
	}

	t.Run("a slot of a semaphore that another program creates during the delay", func(t *testing.T) {
		w := newWindow(t, exclusive)
		w.holder()
		if _, err := w.client.Session().Destroy(list(t, w.client, w.lockKey())[0].Session, nil); err != nil {
			t.Fatal(err)
		}
		apply(t, w.client, &api.KVTxnOp{Verb: api.KVSet, Key: w.lockKey(), Flags: api.SemaphoreFlagValue, Value: []byte(`{"Limit":2}`)})
		backendtest.MustBeBusy(t, near, backendtest.Request(w.name, slots))
	})

	t.Run("a start that gives up removes its mark, unless a waiter has joined", func(t *testing.T) {
		for waiters := range 2 {
			w := newWindow(t, exclusive)
			w.passed.Store(true)
			key := "x.dlock/" + w.name + "/waiting"
			far := newGateway(t, server, func(out http.ResponseWriter, r *http.Request, ops api.TxnOps) bool {
				if waiters > 0 && strings.Contains(r.URL.Path, "/session/destroy") {
					apply(t, w.client, &api.KVTxnOp{Verb: api.KVSet, Key: key, Value: []byte("waiter")})
				}
				return w.answered(out, r, ops)
			})
			backendtest.MustBeBusy(t, far, backendtest.Request(w.name, exclusive))
			backendtest.Eventually(t, "the key is only left for a waiter", func() bool {
				keys, _, err := w.client.KV().List(key, nil)
				return err == nil && len(keys) == waiters
			})
		}
	})

	t.Run("a repeated request for a session is sent alone", func(t *testing.T) {
		const refusals = 3
		var sessions, marks atomic.Int32
		far := newGateway(t, server, func(out http.ResponseWriter, r *http.Request, ops api.TxnOps) bool {
			if slices.ContainsFunc(ops, func(o *api.TxnOp) bool { return o.KV.Verb == api.KVCAS }) {
				marks.Add(1)
			}
			if r.URL.Path != "/v1/session/create" || sessions.Add(1) > refusals {
				return false
			}
			backendtest.Poll(backendtest.Patience, func() bool { return marks.Load() > 0 })
			out.WriteHeader(http.StatusTooManyRequests)
			return true
		})
		backendtest.MustRelease(t, backendtest.MustAcquire(t, far, backendtest.Request(uuid.NewString(), exclusive)))
		if n := marks.Load(); n > 2 { // the first one may have been canceled
			t.Errorf("the lock was marked %d times", n)
		}
	})

	t.Run("a start needs no further round trip, and keeps one connection", func(t *testing.T) {
		var sawSession, sawTxn atomic.Bool
		far := newGateway(t, server, func(_ http.ResponseWriter, r *http.Request, ops api.TxnOps) bool {
			if len(ops) > 0 {
				sawTxn.Store(true)
			} else {
				sawSession.Store(true)
			}
			if !backendtest.Poll(backendtest.Patience, func() bool { return sawSession.Load() && sawTxn.Load() }) {
				t.Errorf("%s was sent alone", r.URL.Path)
			}
			return false
		})
		name := uuid.NewString()
		backendtest.MustAcquire(t, far, backendtest.Detached(backendtest.Request(name, exclusive), time.Hour))
		backendtest.Eventually(t, "one connection is left", func() bool { return far.connections.Load() <= 1 })
		if keys := list(t, server.Client(), "x.dlock/"+name+"/"); len(keys) != 1 {
			t.Errorf("%d keys in the queue, want only the holder's", len(keys))
		}
	})
}
