//go:build testall

package consul_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/relay"
)

// destroy ends the session that has locked a key of the lock j. The value of the key contains text.
func destroy(t *testing.T, c *api.Client, dir, text string) {
	t.Helper()
	pairs, _, err := c.KV().List(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pairs {
		if p.Session != "" && strings.Contains(string(p.Value), text) {
			if _, err := c.Session().Destroy(p.Session, nil); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("no session has locked a key with %q below %s", text, dir)
}

// TestAgentLeaves removes the node of a holder's agent from the cluster, which ends the holder's session at once. The holder may
// not notice it, so others must wait for the end of its lease.
func TestAgentLeaves(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	req := backendtest.Request("j", backendtest.Exclusive)
	req.TTL = 5 * time.Second
	lease := backendtest.MustAcquire(t, open(t, server.URL()+"/x", ""), req).Grant().Lease
	c := server.Client()
	name, err := c.Agent().NodeName()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Catalog().Deregister(&api.CatalogDeregistration{Node: name}, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Catalog().Register(&api.CatalogRegistration{Node: name, Address: "127.0.0.1"}, nil); err != nil {
		t.Fatal(err)
	}
	next := backendtest.MustAcquire(t, open(t, server.URL()+"/x", ""), backendtest.Request("j", backendtest.Exclusive))
	if early := lease.Deadline().Sub(boottime.Now()); early > 0 {
		t.Errorf("the next holder came %v before the end of the lease", early)
	}
	backendtest.MustRelease(t, next)

	req = backendtest.Request("long", backendtest.Exclusive)
	req.TTL = time.Hour // longer than the longest lock-delay
	long := backendtest.MustAcquire(t, open(t, server.URL()+"/x", ""), req)
	renewed, err := long.Renew(t.Context())
	if err != nil || renewed.TTL > time.Minute || long.Grant().Lease.TTL > time.Minute {
		t.Errorf("leases of %v and %v, %v; want at most a minute", long.Grant().Lease.TTL, renewed.TTL, err)
	}
	holder := backendtest.InspectOne(t, open(t, server.URL()+"/x", ""), "long").Holders[0]
	const most = 2*time.Hour + time.Minute
	if lease, shown := renewed.TTL+renewed.Extra, holder.Left+holder.Extra; lease != most || shown != most {
		t.Errorf("after a crash, the lock is free within %v or %v, want %v", lease, shown, most)
	}
	backendtest.MustRelease(t, long)
}

// TestLockDelay checks that nobody gets the lock, in any mode, while the command of a holder whose
// session was destroyed may still be stopping. Another shared holder that releases does not change
// that.
func TestLockDelay(t *testing.T) {
	t.Parallel()
	const grace = 2 * time.Second
	server := consultest.Start(t)
	c := server.Client()
	request := func(name string, mode backend.Mode, grace time.Duration) backend.Request {
		req := backendtest.Request(name, mode)
		req.TTL, req.Grace = grace, grace // the lock-delay is at least the TTL
		return req
	}
	for what, crash := range map[string]func(t *testing.T, b backend.Backend, name string) (destroyed time.Time){
		"exclusive holder": func(t *testing.T, b backend.Backend, name string) time.Time {
			backendtest.MustAcquire(t, b, request(name, backendtest.Exclusive, grace))
			now := time.Now()
			destroy(t, c, "x/"+name+"/", "")
			return now
		},
		"holder of a slot": func(t *testing.T, b backend.Backend, name string) time.Time {
			h := backendtest.MustAcquire(t, b, request(name, backendtest.Slots(1), grace))
			now := time.Now()
			destroy(t, c, "x.dlock/"+name+"/", h.Grant().Token)
			return now
		},
		"group of shared holders": func(t *testing.T, b backend.Backend, name string) time.Time {
			h := backendtest.MustAcquire(t, b, request(name, backendtest.Shared, grace))
			now := time.Now()
			destroy(t, c, "x/"+name+"/", "")
			if err := h.Release(t.Context(), nil); !errors.Is(err, backend.ErrLost) {
				t.Errorf("release: %v, want lost", err)
			}
			return now
		},
		"one of two shared holders": func(t *testing.T, b backend.Backend, name string) time.Time {
			crashes := backendtest.MustAcquire(t, b, request(name, backendtest.Shared, grace))
			other := backendtest.MustAcquire(t, b, request(name, backendtest.Shared, time.Millisecond))
			now := time.Now()
			destroy(t, c, "x.dlock/"+name+"/", crashes.Grant().Token)
			backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request(name, backendtest.Shared)))
			// Its lease must be shorter than that of the crashed holder, so it can expire on a busy machine.
			if err := other.Release(t.Context(), nil); err != nil && !errors.Is(err, backend.ErrLost) {
				t.Errorf("release: %v", err)
			}
			return now
		},
	} {
		for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(1), backendtest.Slots(2)} {
			t.Run(what+", then "+mode.String(), func(t *testing.T) {
				t.Parallel()
				if what == "holder of a slot" && mode == backendtest.Slots(2) {
					return // asked for another number of slots
				}
				b := open(t, server.URL()+"/x", "")
				defer b.Close()
				name := what + mode.String()
				destroyed := crash(t, b, name)
				h := backendtest.MustAcquire(t, b, backendtest.Request(name, mode))
				if waited := time.Since(destroyed); waited < grace+time.Second {
					t.Errorf("the next holder got the lock after %v; the command has %v to stop", waited, grace+time.Second)
				}
				backendtest.MustRelease(t, h)
			})
		}
	}
}

// TestGroupSessionDestroyed checks that all shared holders learn at once that they have lost the lock.
func TestGroupSessionDestroyed(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	b := open(t, server.URL()+"/x", "")
	defer b.Close()
	var holds []backend.Hold
	for range 3 {
		req := backendtest.Request("j", backendtest.Shared)
		req.TTL = time.Hour // nobody renews in the meantime
		holds = append(holds, backendtest.MustAcquire(t, b, req))
	}
	destroyed := time.Now()
	destroy(t, server.Client(), "x/j/", "")
	for _, h := range holds {
		if err := backendtest.Receive(t, backend.Lost(h), "the loss"); err == nil {
			t.Error("no loss")
		}
	}
	t.Logf("all holders know after %v", time.Since(destroyed))
}

// TestFenceAfterForeignHolder checks the fencing token if api.Lock has left the lock's key behind.
func TestFenceAfterForeignHolder(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	c := server.Client()
	b := open(t, server.URL()+"/x", "")
	defer b.Close()
	if _, err := c.KV().Put(&api.KVPair{Key: "x/j/.lock", Flags: api.LockFlagValue}, nil); err != nil {
		t.Fatal(err)
	}
	h := backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive))
	p, _, err := c.KV().Get("x/j/.lock", nil)
	if err != nil || p == nil || p.ModifyIndex != h.Grant().Fence {
		t.Errorf("fence %d, key %+v, %v", h.Grant().Fence, p, err)
	}
	backendtest.MustRelease(t, h)
}

// TestWaiterReconnects checks that a waiter repeats its query when the connection breaks.
func TestWaiterReconnects(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	r := relay.New(t, server.Addr())
	b, far := open(t, server.URL()+"/x", ""), open(t, "consul://"+r.Addr()+"/x", "")
	defer b.Close()
	defer far.Close()
	h := backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive))
	req := backendtest.Request("j", backendtest.Exclusive)
	req.TTL = time.Hour
	w := backendtest.Wait(t, far, req)
	for range 3 {
		time.Sleep(300 * time.Millisecond)
		r.Cut()
		w.StillWaits(t)
	}
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, w.Hold(t))
}

// TestNoConnectionLeft checks that a holder can renew and release its lock while the agent accepts no more connections,
// since waiters on the same host use them all.
func TestNoConnectionLeft(t *testing.T) {
	t.Parallel()
	agent := consultest.Count(t, consultest.Start(t))
	b := open(t, agent.URL+"/x", "")
	defer b.Close()
	h := backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive)) // sends two requests
	backendtest.Eventually(t, "the holder watches the lock", func() bool { return agent.Requests() >= 4 })
	agent.Full.Store(true)
	if _, err := h.Renew(t.Context()); err != nil {
		t.Fatalf("renew: %v", err)
	}
	backendtest.MustRelease(t, h)
}

// TestSharedHoldersSleep checks that a shared holder sends no requests when others take and release
// the same lock, or another one.
func TestSharedHoldersSleep(t *testing.T) {
	t.Parallel()
	const others = 40
	server := consultest.Start(t)
	counter := consultest.Count(t, server)
	holder, b := open(t, counter.URL+"/x", ""), open(t, server.URL()+"/x", "")
	defer holder.Close()
	defer b.Close()
	req := backendtest.Request("j", backendtest.Shared)
	req.TTL = time.Hour
	h := backendtest.MustAcquire(t, holder, req)
	before := counter.Requests()
	for range others {
		backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Shared)))
		backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request("k", backendtest.Exclusive)))
	}
	if n := counter.Requests() - before; n > others/2 {
		t.Errorf("%d requests of a shared holder while others took locks %d times", n, others)
	}
	backendtest.MustRelease(t, h)
}

// TestOverwrittenKeyStays checks that a release frees the lock, but keeps what another program has
// written to its key in the meantime.
func TestOverwrittenKeyStays(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	c := server.Client()
	b := open(t, server.URL()+"/x", "")
	defer b.Close()
	for name, req := range map[string]backend.Request{
		"run":      backendtest.Request("run", backendtest.Exclusive),
		"detached": backendtest.Detached(backendtest.Request("detached", backendtest.Exclusive), backendtest.Patience),
	} {
		h := backendtest.MustAcquire(t, b, req)
		key := "x/" + name + "/.lock"
		if _, err := c.KV().Put(&api.KVPair{Key: key, Value: []byte("my data")}, nil); err != nil {
			t.Fatal(err)
		}
		backendtest.MustRelease(t, h)
		p, _, err := c.KV().Get(key, nil)
		if err != nil || p == nil || p.Session != "" || string(p.Value) != "my data" {
			t.Errorf("%s: after the release: %+v, %v", name, p, err)
		}
	}
}

// TestReleaseDuringOutage checks that a lock that was lost is not reported as released, even if Consul
// could not be reached at first.
func TestReleaseDuringOutage(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	r := relay.New(t, server.Addr())
	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)} {
		name, b := mode.String(), open(t, "consul://"+r.Addr()+"/x", "")
		h := backendtest.MustAcquire(t, b, backendtest.Request(name, mode))
		destroy(t, server.Client(), "x.dlock/"+name+"/", h.Grant().Token)
		r.Refuse()
		b.Close() // a try on a broken connection would have an unknown outcome
		released := make(chan error, 1)
		go func() { released <- h.Release(t.Context(), nil) }()
		time.Sleep(100 * time.Millisecond) // usually enough for a try that fails
		r.Pass()
		if err := backendtest.Receive(t, released, "the release"); !errors.Is(err, backend.ErrLost) {
			t.Errorf("%v: release: %v, want lost", mode, err)
		}
	}
}

// TestOutageIsReported checks that a waiter learns that the servers have lost their majority, and when
// they work again.
func TestOutageIsReported(t *testing.T) {
	t.Parallel()
	servers := consultest.Cluster(t)
	servers[1].Stop()
	servers[2].Stop()
	told := make(chan error, 1000)
	req := backendtest.Request("j", backendtest.Exclusive)
	req.Failed = func(err error) { told <- err }
	w := backendtest.Acquire(t, open(t, servers[0].URL()+"/x", ""), req)
	if err := backendtest.Receive(t, told, "a failure"); err == nil {
		t.Error("the first report is that Consul works again")
	}
	servers[1].Cont()
	servers[2].Cont()
	backendtest.MustRelease(t, w.Hold(t))
	var last error
	for len(told) > 0 {
		last = <-told
	}
	if last != nil {
		t.Errorf("the last report is %v", last)
	}
}

// takes reports whether a transaction takes an exclusive lock.
func takes(ops api.KVTxnOps) bool {
	return slices.ContainsFunc(ops, func(o *api.KVTxnOp) bool { return o.Verb == api.KVLock && strings.HasSuffix(o.Key, "/.lock") })
}

// joins reports whether a transaction joins the queue.
func joins(ops api.KVTxnOps) bool {
	return slices.ContainsFunc(ops, func(o *api.KVTxnOp) bool { return o.Verb == api.KVSet && strings.HasSuffix(o.Key, "/waiting") })
}

// holderAndWaiter returns a holder and the waiter behind it. Their requests go through post.
func holderAndWaiter(t *testing.T, post *consultest.Post) (backend.Hold, *backendtest.Waiter) {
	t.Helper()
	h := backendtest.MustAcquire(t, open(t, post.URL+"/x", ""), backendtest.Request("j", backendtest.Exclusive))
	join := post.Hold(joins)
	w := backendtest.Wait(t, open(t, post.URL+"/x", ""), backendtest.Request("j", backendtest.Exclusive))
	join.Sent(t)
	join.Deliver()
	return h, w
}

// TestNewcomerDoesNotOvertake checks that a newcomer does not get a lock that is free for a moment
// because the request of the first waiter is slow.
func TestNewcomerDoesNotOvertake(t *testing.T) {
	t.Parallel()
	post := consultest.Delay(t, consultest.Start(t))
	h, first := holderAndWaiter(t, post)
	take := post.Hold(takes)
	backendtest.MustRelease(t, h)
	take.Sent(t)
	newcomer := backendtest.Wait(t, open(t, post.URL+"/x", ""), backendtest.Request("j", backendtest.Exclusive))
	take.Deliver()
	h = first.Hold(t)
	newcomer.StillWaits(t)
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, newcomer.Hold(t))
}

// TestLateTake checks that a newcomer's first request for the lock does no harm if it arrives when
// the newcomer has asked again and waits in the queue.
func TestLateTake(t *testing.T) {
	t.Parallel()
	post := consultest.Delay(t, consultest.Start(t))
	h, first := holderAndWaiter(t, post)
	late := post.Hold(takes)
	last := backendtest.Wait(t, open(t, post.URL+"/x", ""), backendtest.Request("j", backendtest.Exclusive))
	take := post.Hold(takes)
	backendtest.MustRelease(t, h)
	take.Sent(t)
	late.Deliver()
	take.Deliver()
	began := time.Now()
	h = first.Hold(t)
	if waited := time.Since(began); waited >= h.Grant().Lease.TTL/2 {
		t.Errorf("nobody had the lock for %v", waited)
	}
	last.StillWaits(t)
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, last.Hold(t))
}

// TestLateJoin checks that a request to join the queue does no harm if it arrives when the waiter
// has asked again and holds the lock.
func TestLateJoin(t *testing.T) {
	t.Parallel()
	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Slots(1), backendtest.Shared} {
		post := consultest.Delay(t, consultest.Start(t))
		h := backendtest.MustAcquire(t, open(t, post.URL+"/x", ""), backendtest.Request("j", backendtest.Exclusive))
		late := post.Hold(joins)
		w := backendtest.Wait(t, open(t, post.URL+"/x", ""), backendtest.Request("j", mode))
		late.Sent(t)
		backendtest.MustRelease(t, h)
		h = w.Hold(t)
		late.Deliver()
		if _, err := h.Renew(t.Context()); err != nil {
			t.Errorf("%v: renew: %v", mode, err)
		}
		backendtest.MustRelease(t, h)
	}
}
