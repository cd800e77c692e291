//go:build testall

package redis

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

// TestPlannedFailover takes locks all through a SENTINEL FAILOVER on a sentinel that the URL does not name. The old master
// grants locks all the time, but each lock that counts must be on the new one.
func TestPlannedFailover(t *testing.T) {
	t.Parallel()
	s := redistest.Sentinels(t)
	b := use(t, Options{Namespace: "dlock", Master: s.Name, Addrs: s.SentinelAddrs()[:1]})
	request := func(name string) backend.Request { return leaseOf(name, backendtest.Exclusive, time.Hour) }
	early := backendtest.MustAcquire(t, b, request("early"))
	waiter := backendtest.Wait(t, b, request("early"))
	leader, promoted := s.Sentinels[2].Client(), s.Replica.Client()
	backendtest.Eventually(t, "the replica has the lock", func() bool { return promoted.Exists(t.Context(), "dlock:{early}").Val() == 1 })
	backendtest.Eventually(t, "the failover begins", func() bool { return leader.Do(t.Context(), "sentinel", "failover", s.Name).Err() == nil })
	var names []string
	tries := 0
	backendtest.Eventually(t, "the client uses the new master", func() bool {
		tries++
		name := "job" + strconv.Itoa(tries)
		_, err := mustPrepare(t, b, request(name)).Try(t.Context())
		if err == nil {
			names = append(names, name)
		}
		return err == nil && strings.Contains(b.server(), s.Replica.Addr())
	})
	s.AwaitFailover(t)
	for _, name := range names {
		if promoted.Exists(t.Context(), "dlock:{"+name+"}").Val() != 1 {
			t.Errorf("the new master does not have the lock %s", name)
		}
	}
	backendtest.MustRelease(t, early)
	backendtest.MustRelease(t, waiter.Hold(t))
}

func TestJobsOutliveTheirSentinels(t *testing.T) {
	t.Parallel()
	s := redistest.Sentinels(t)
	b := use(t, Options{Namespace: "dlock", Master: s.Name, Addrs: s.SentinelAddrs()[:1]})
	h := backendtest.MustAcquire(t, b, leaseOf("job", backendtest.Exclusive, time.Hour))
	backendtest.Finds(t, b, 30*time.Second, backend.OK, "failover", "about 4s (down-after-milliseconds is 1000), and jobs survive 15s")
	redistest.Do(t, s.Sentinels[1].Client(), "sentinel", "set", s.Name, "down-after-milliseconds", 30000)
	backendtest.Eventually(t, "doctor suggests an outage", func() bool {
		checks := b.Check(t.Context(), 30*time.Second)
		last := checks[len(checks)-1]
		return last.Name == "failover" && last.Level == backend.Warn && strings.Contains(last.Hint, "outage=45s")
	})

	s.Sentinels[0].Stop()
	b.conn.Load().doubt()
	_, err := h.Renew(t.Context())
	if err != nil {
		t.Errorf("with a new connection, while the only sentinel of the URL is silent: %v", err)
	}
	backendtest.Finds(t, b, 30*time.Second, backend.Warn, "sentinels", "no answer from "+s.Sentinels[0].Addr())
	for _, sentinel := range s.Sentinels {
		sentinel.Kill()
	}
	if _, err := h.Renew(t.Context()); err != nil {
		t.Errorf("without any sentinel: %v", err)
	}
}

// TestWaiterFollowsThePrimary demotes the server to which a waiter is subscribed. Its connections stay open.
func TestWaiterFollowsThePrimary(t *testing.T) {
	t.Parallel()
	old := redistest.Start(t, "--repl-diskless-sync-delay", "0")
	next := redistest.Start(t, "--replicaof", "127.0.0.1", strconv.Itoa(old.Port))
	endpoint, client := relay.New(t, old.Addr()), next.Client()
	b := at(t, endpoint.Addr())
	h := backendtest.MustAcquire(t, b, leaseOf("job", backendtest.Exclusive, time.Hour))
	w := backendtest.Wait(t, b, leaseOf("job", backendtest.Exclusive, time.Hour))
	backendtest.Eventually(t, "the replica has the queue", func() bool { return client.LLen(t.Context(), "dlock:{job}:q").Val() == 1 })
	redistest.Do(t, client, "replicaof", "no", "one")
	redistest.Do(t, old.Client(), "replicaof", "127.0.0.1", next.Port)
	if _, err := b.Acquire(t.Context(), backendtest.Impatient(leaseOf("job", backendtest.Exclusive, time.Hour))); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("a replica must not call the lock busy: %v", err)
	}
	endpoint.Route(next.Addr())
	backendtest.Eventually(t, "the waiter listens to the new primary", func() bool {
		return len(client.PubSubChannels(t.Context(), "dlock:*").Val()) == 1
	})
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, mustWake(t, w))
}

// TestVersionsAnnouncedAddress uses a cluster whose node announces an address that its certificate does not name.
func TestVersionsAnnouncedAddress(t *testing.T) {
	t.Parallel()
	s := redistest.TLS(t, "--cluster-enabled", "yes", "--tls-cluster", "yes", "--bind", "127.0.0.1", "127.0.0.2", "--cluster-announce-ip", "127.0.0.2")
	redistest.JoinCluster(t, s.Client(), 0, 1, s.Port)
	redistest.AwaitCluster(t, s.Client(), 1)
	rest := ":" + strconv.Itoa(s.Port) + certificates(s)
	b := fromURL(t, "rediss+cluster://localhost"+rest)
	works(t, b)
	fails(t, tryAcquire(t, fromURL(t, "rediss://localhost"+rest)), backend.ErrInvalid, "use rediss+cluster://")
	_, err := fromURL(t, "rediss+cluster://127.0.0.2"+rest).Inspect(t.Context(), "job")
	fails(t, err, backend.ErrUnavailable, "?server-name=")

	otherHost, otherAuthority := b.opts, b.opts
	otherHost.Addrs = []string{"cache.example:6379"}
	otherAuthority.TLS = b.opts.TLS.Clone()
	otherAuthority.TLS.RootCAs = nil
	for _, o := range []Options{otherHost, otherAuthority} {
		_, err := (&exchanges{opts: &o}).open(context.Background(), "tcp", "127.0.0.2:"+strconv.Itoa(s.Port))
		if err == nil || !strings.Contains(err.Error(), "certificate") {
			t.Errorf("an announced node with a wrong certificate: %v", err)
		}
	}
}
