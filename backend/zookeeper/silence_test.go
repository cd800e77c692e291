//go:build testall

package zookeeper_test

import (
	"context"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/zktest"
)

// longTTL makes the client library stay with a silent server for 40 s.
const longTTL = time.Minute

// renewsSoon fails unless a renewal succeeds well before the client library would leave a silent server.
func renewsSoon(t *testing.T, h backend.Hold) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), longTTL/3)
	defer cancel()
	backendtest.Eventually(t, "a renewal", func() bool {
		_, err := h.Renew(ctx)
		if err != nil && (ctx.Err() != nil || !backend.Retryable(err)) {
			t.Fatalf("renewal: %v", err)
		}
		return err == nil
	})
}

// The leader goes first, since its new role proves that it has rejoined. A resumed follower reports its role before it notices
// that the leader has dropped it. If the leader fell silent while that follower rejoins, no server would work for initLimit.
func TestHolderLeavesASilentServer(t *testing.T) {
	t.Parallel()
	e := zktest.StartEnsemble(t, 3, "tickTime=500")
	for _, role := range []func(testing.TB) *zktest.Server{e.Leader, e.Follower} {
		silent := role(t)
		url := silent.URL()
		var others []*relay.Relay
		for _, s := range e.Servers {
			if s != silent {
				r := relay.New(t, s.Addr())
				r.Refuse() // until the holder has chosen its server
				others = append(others, r)
				url += "," + r.Addr()
			}
		}
		h := backendtest.MustAcquire(t, dial(t, url+"/x"), exclusive(longTTL))
		for _, r := range others {
			r.Pass()
		}
		silent.Stop()
		renewsSoon(t, h)
		backendtest.MustRelease(t, h)
		silent.Cont()
		backendtest.Eventually(t, "the server is back", func() bool { return silent.Mode() == "follower" })
	}
}

// One address leads to all servers, and two of them fall silent in turn.
func TestHolderLeavesASilentServerBehindALoadBalancer(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	host := relay.New(t, server.Addr())
	balancer := relay.New(t, host.Addr())
	h := backendtest.MustAcquire(t, dial(t, "zk://"+balancer.Addr()+"/x"), exclusive(longTTL))
	for range 2 {
		host.Hole()
		host = relay.New(t, server.Addr())
		balancer.Route(host.Addr())
		renewsSoon(t, h)
	}
	backendtest.MustRelease(t, h)
}

func TestWaiterLeavesASilentConnection(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	holder := backendtest.MustAcquire(t, dial(t, server.URL()+"/x"), exclusive(longTTL))
	host := relay.New(t, server.Addr())
	balancer := relay.New(t, host.Addr())
	w := backendtest.Wait(t, dial(t, "zk://"+balancer.Addr()+"/x"), exclusive(longTTL))
	balancer.Route(server.Addr())
	host.Hole()
	began := time.Now()
	backendtest.MustRelease(t, holder)
	h := w.Hold(t)
	if took := time.Since(began); integration.Full() && took > longTTL/2 {
		t.Errorf("the waiter stayed on its connection for %v", took)
	}
	backendtest.MustRelease(t, h)
}

// A request that doesn't wait gets only one attempt, which must not be spent on the connection of an earlier lock.
func TestServerFallsSilentBetweenTwoLocks(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	host := relay.New(t, server.Addr())
	balancer := relay.New(t, host.Addr())
	b := dial(t, "zk://"+balancer.Addr()+"/x")
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive(longTTL)))
	balancer.Route(server.Addr())
	host.Hole()
	req := backendtest.NoWait(exclusive(longTTL))
	req.Outage = 0
	req.Connect = backendtest.Patience
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, req))
}

func TestHolderStaysIfAllServersAreSlow(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	one, two := relay.New(t, server.Addr()), relay.New(t, server.Addr())
	h := backendtest.MustAcquire(t, dial(t, "zk://"+one.Addr()+","+two.Addr()+"/x"), exclusive(longTTL))
	one.Distance(5 * time.Second)
	two.Distance(5 * time.Second)
	if _, err := h.Renew(t.Context()); err != nil {
		t.Errorf("the slow renewal was cut off: %v", err)
	}
	one.Pass()
	two.Pass()
	backendtest.MustRelease(t, h)
}

// The client library's first ping comes after a third of the TTL. Without another, the lease would count from the start of the wait.
func TestFirstLeaseAfterAWaitIsNotUsedUp(t *testing.T) {
	t.Parallel()
	const ttl, wait = 30 * time.Second, 15 * time.Second
	url := zktest.Start(t).URL() + "/x"
	h := backendtest.MustAcquire(t, dial(t, url), exclusive(ttl))
	waiter := backendtest.Wait(t, dial(t, url), exclusive(ttl))
	time.Sleep(wait)
	backendtest.MustRelease(t, h)
	next := waiter.Hold(t)
	if left := next.Grant().Lease.TTL; left < ttl-wait+time.Second {
		t.Errorf("only %v of the first lease are left", left)
	}
	backendtest.MustRelease(t, next)
}

// The holder knows only quick answers, and each new connection takes longer than a short probe waits.
func TestHolderReconnectsToASlowServer(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	for name, lose := range map[string]func(*relay.Relay){"reset": (*relay.Relay).Cut, "silent": (*relay.Relay).Hole} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			quick, slow := relay.New(t, server.Addr()), relay.New(t, server.Addr())
			slow.DelayReplies(1300 * time.Millisecond)
			balancer := relay.New(t, quick.Addr())
			h := backendtest.MustAcquire(t, dial(t, "zk://"+balancer.Addr()+"/"+name), exclusive(longTTL))
			balancer.Route(slow.Addr())
			lose(quick)
			renewsSoon(t, h)
			slow.Pass()
			backendtest.MustRelease(t, h)
		})
	}
}

// A server that pauses, as for a garbage collection, gets as long for its greeting as for any other answer.
func TestLateGreetingCostsNoRunWithoutWaiting(t *testing.T) {
	t.Parallel()
	r := relay.New(t, zktest.Start(t).Addr())
	r.DelayReplies(1500 * time.Millisecond)
	req := backendtest.NoWait(exclusive(longTTL))
	req.Outage = 0
	req.Connect = backendtest.Patience
	h, err := dial(t, "zk://"+r.Addr()+"/x").Acquire(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	r.Pass()
	backendtest.MustRelease(t, h)
}
