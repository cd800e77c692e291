//go:build testall

package etcd_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/etcd"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/relay"
)

// open opens the service of a URL, and closes it after the test.
func open(t testing.TB, address string) *etcd.Backend {
	t.Helper()
	b := etcd.New(options(t, address))
	t.Cleanup(func() { b.Close() })
	return b
}

// request returns a request for a lock that no slow machine loses.
func request(name string) backend.Request {
	req := backendtest.Request(name, backendtest.Exclusive)
	req.TTL = 10 * time.Minute
	return req
}

// mustRenew renews a lock, and repeats that while the service does not work.
func mustRenew(t *testing.T, h backend.Hold) {
	t.Helper()
	backendtest.Eventually(t, "a renewal", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err := h.Renew(ctx)
		if err != nil && !backend.Retryable(err) {
			t.Fatalf("renew: %v", err)
		}
		return err == nil
	})
}

// TestFaults lets a waiter get the lock after each fault of the server or of the network.
func TestFaults(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	r := relay.New(t, server.Addr())
	near, far := open(t, server.URL()+"/x"), open(t, "etcd://"+r.Addr()+"/x")
	for _, tt := range []struct {
		name          string
		before, after func()
	}{
		{"restart", func() { server.Restart() }, func() {}},
		{"hanging connection", r.Hole, r.Pass},
		{"closed connection", r.Cut, func() {}},
		{"old revisions are gone", r.Refuse, func() {
			answer := server.Post("kv/put", map[string]any{"key": []byte("y")})
			_, rest, _ := strings.Cut(answer, `"revision":"`)
			revision, _, _ := strings.Cut(rest, `"`)
			server.Post("kv/compaction", map[string]any{"revision": revision})
			r.Pass()
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := backendtest.MustAcquire(t, near, request("j"))
			req := backendtest.Request("j", backendtest.Exclusive)
			req.TTL = 3 * time.Second // the length of a watch depends on it
			w := backendtest.Wait(t, far, req)
			backendtest.Eventually(t, "the waiter is in the queue", func() bool { return len(backendtest.InspectOne(t, near, "j").Waiters) == 1 })
			tt.before()
			mustRenew(t, h)
			w.StillWaits(t)
			backendtest.MustRelease(t, h)
			tt.after()
			next := w.Hold(t)
			if next.Grant().Fence <= h.Grant().Fence {
				t.Errorf("fence %d after %d", next.Grant().Fence, h.Grant().Fence)
			}
			if err := next.Release(t.Context(), nil); err != nil && !errors.Is(err, backend.ErrLost) { // after 3 s on a slow machine
				t.Error(err)
			}
		})
	}
}

// TestLongWait checks that a waiter keeps its lease, and joins the queue again after it has lost the lease or its entry.
func TestLongWait(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	b := open(t, server.URL()+"/x")
	for name, disturb := range map[string]func(waiter entry){
		"undisturbed": func(entry) {},
		"lease revoked": func(waiter entry) { // on a slow machine it has just expired, and etcd answers 404
			resp, err := http.Post("http://"+server.Addr()+"/v3/lease/revoke", "", strings.NewReader(`{"ID":`+waiter.Lease+`}`))
			if err != nil || resp.Body.Close() != nil {
				t.Errorf("revoke: %v", err)
			}
		},
		"entry deleted": func(waiter entry) { server.Post("kv/deleterange", map[string]any{"key": waiter.Key}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := backendtest.MustAcquire(t, b, request(name))
			req := request(name)
			req.TTL = time.Second
			w := backendtest.Wait(t, b, req)
			var waiter entry
			backendtest.Eventually(t, "the waiter has waited for longer than its TTL", func() bool {
				list := backendtest.InspectOne(t, b, name).Waiters
				return len(list) == 1 && list[0].Waiting > 2*req.TTL
			})
			backendtest.Eventually(t, "the entry of the waiter", func() bool {
				entries := queue(t, server, name)
				if len(entries) == 2 {
					waiter = entries[1]
				}
				return len(entries) == 2
			})
			disturb(waiter)
			backendtest.Eventually(t, "the waiter is in the queue again", func() bool { return len(queue(t, server, name)) == 2 })
			backendtest.MustRelease(t, h)
			if h, err := w.Result(t); err != nil {
				t.Error(err)
			} else if err := h.Release(t.Context(), nil); err != nil && !errors.Is(err, backend.ErrLost) { // after a second on a slow machine
				t.Error(err)
			}
		})
	}
}

// queue returns the queue of a lock below x.
func queue(t *testing.T, server *etcdtest.Server, name string) []entry {
	t.Helper()
	return keysBelow(t, server, "x/"+name)
}

// TestLeaseRevoked checks that a holder learns at once when somebody ends its lease, or deletes its key.
func TestLeaseRevoked(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	b := open(t, server.URL()+"/x")
	h := backendtest.MustAcquire(t, b, request("j"))
	server.Post("kv/deleterange", map[string]any{"key": []byte("x/j/"), "range_end": []byte("x/j0")})
	if err := backendtest.Receive(t, backend.Lost(h), "the loss"); !errors.Is(err, backend.ErrLost) {
		t.Errorf("%v, want %v", err, backend.ErrLost)
	}
}

// TestForeignKey checks that a key without a lease blocks the lock, as it does for etcdctl, and is explained.
func TestForeignKey(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	b := open(t, server.URL()+"/x")
	server.Post("kv/put", map[string]any{"key": []byte("x/j/a $(id)")})
	backendtest.MustBeBusy(t, b, request("j"))
	// With an unquoted space, etcdctl would read a whole range of keys.
	if s := backendtest.InspectOne(t, b, "j"); len(s.Problems) != 1 || !strings.HasSuffix(s.Problems[0], ": etcdctl get -- 'x/j/a $(id)'") {
		t.Errorf("problems %q", s.Problems)
	}
	if _, err := b.Revoke(t.Context(), "j", "x", true); !errors.Is(err, backend.ErrUnsupported) {
		t.Errorf("revoke: %v", err)
	}
}

// TestVersionsLogin checks wrong and changed passwords, and a server that forgets logins when it restarts.
func TestVersionsLogin(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	server.Secure("one", "x")
	as := func(login string) string { return strings.Replace(server.URL(), "//", "//"+login, 1) + "/x" }
	for address, words := range map[string]string{
		as(""): "needs a user", as("dlock:wrong@"): "refuses this user name or password",
		strings.TrimSuffix(as("dlock:one@"), "x") + "y": "readwrite y",
	} {
		_, err := open(t, address).Acquire(t.Context(), backendtest.NoWait(request("j")))
		if !errors.Is(err, backend.ErrDenied) || backend.Retryable(err) || !strings.Contains(err.Error(), words) {
			t.Errorf("%s: %v, want %q", address, err, words)
		}
	}
	opts := options(t, as("dlock:one@"))
	file := atomic.Pointer[string]{}
	password := func(s string) { file.Store(&s) }
	password("one")
	opts.Reload = func() (etcd.Options, error) { return etcd.ParseURL(as("dlock:" + *file.Load() + "@")) }
	b := etcd.New(opts)
	defer b.Close()
	h := backendtest.MustAcquire(t, b, request("j"))
	server.Restart()
	mustRenew(t, h)
	c := server.Ctl("--user", "root:one", "user", "passwd", "--interactive=false", "dlock")
	c.Stdin = strings.NewReader("two\n")
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	server.Restart()
	password("two")
	mustRenew(t, h)
	backendtest.MustRelease(t, h)
}

// TestVersionsEnablingAuthentication follows the manual's order: clients get their users first, and jobs go on when
// the server begins to ask for them.
func TestVersionsEnablingAuthentication(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	address := "etcd://dlock:one@" + server.Addr() + "/x"
	b := open(t, address)
	if _, err := b.Inspect(t.Context(), "j"); err != nil {
		t.Fatal(err)
	}
	h := backendtest.MustAcquire(t, b, request("j"))
	w := backendtest.Wait(t, open(t, address), request("j"))
	server.Secure("one", "x")
	mustRenew(t, h)
	w.StillWaits(t)
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, w.Hold(t))
}

func TestVersionsTLS(t *testing.T) {
	t.Parallel()
	server := etcdtest.StartTLS(t)
	b := open(t, server.URL()+"/x?ca="+server.CA)
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, request("j")))
}

// TestVersionsFailover checks that a lock and its waiter survive the loss of each server in turn, whether it is dead or hangs.
func TestVersionsFailover(t *testing.T) {
	t.Parallel()
	servers := etcdtest.Cluster(t)
	var hosts []string
	for _, s := range servers {
		hosts = append(hosts, s.Addr())
	}
	address := "etcd://" + strings.Join(hosts, ",") + "/x"
	h := backendtest.MustAcquire(t, open(t, address), request("j"))
	w := backendtest.Wait(t, open(t, address), request("j"))
	for i, s := range servers {
		if i%2 == 0 {
			s.Stop()
		} else {
			s.Kill()
		}
		mustRenew(t, h)
		w.StillWaits(t)
		if i%2 == 0 {
			s.Cont()
		} else {
			s.Restart()
		}
	}
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, w.Hold(t))
}

func TestCheck(t *testing.T) {
	t.Parallel()
	b := open(t, etcdtest.Start(t, "--heartbeat-interval", "1000", "--election-timeout", "5000").URL())
	backendtest.Finds(t, b, time.Second, backend.Warn, "servers", "one server")
	backendtest.Finds(t, b, time.Second, backend.Warn, "lease", "is raised to")
	backendtest.Finds(t, b, time.Minute, backend.OK, "lease", "is granted")
	backendtest.Finds(t, b, time.Minute, backend.Warn, "login", "everybody")
	backendtest.Finds(t, b, time.Minute, backend.OK, "version", "3.")
}
