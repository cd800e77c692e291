//go:build testall

package zookeeper_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/zktest"
)

func TestCheckOfOneServer(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t, "minSessionTimeout=5000", "maxSessionTimeout=20000")
	b := dial(t, server.URL()+"/x")
	for _, c := range []struct {
		ttl   time.Duration
		level backend.Level
		words string
	}{
		{10 * time.Second, backend.OK, "granted as it is"},
		{30 * time.Second, backend.Warn, "30s is cut to 20s by maxSessionTimeout"},
		{time.Second, backend.Warn, "1s is raised to 5s by minSessionTimeout"},
	} {
		backendtest.Finds(t, b, c.ttl, c.level, "session", c.words)
	}
	backendtest.Finds(t, b, 10*time.Second, backend.Warn, "quorum", "a single server")
	backendtest.Finds(t, b, 10*time.Second, backend.OK, "server", "serves as standalone")
	h := backendtest.MustAcquire(t, b, backendtest.Request("dlock-doctor", backendtest.Exclusive))
	backendtest.MustRelease(t, h)
	backendtest.Finds(t, b, 10*time.Second, backend.OK, "clock", "this host's")
}

func TestCheckOfAnEnsemble(t *testing.T) {
	t.Parallel()
	e := zktest.StartEnsemble(t, 3)
	all := dial(t, e.URL()+"/x")
	backendtest.Finds(t, all, 10*time.Second, backend.OK, "quorum", "3 servers tolerate the loss of 1")
	backendtest.Finds(t, all, 10*time.Second, backend.OK, "server", "serves as leader")
	backendtest.Finds(t, dial(t, e.Servers[0].URL()+"/x"), 10*time.Second, backend.Warn, "quorum", "the URL names one")
	lost := e.Follower(t)
	lost.Kill()
	backendtest.Finds(t, all, 10*time.Second, backend.Warn, "server", lost.Addr()+" does not tell its role")
}

func TestCheckOfAnEvenEnsemble(t *testing.T) {
	t.Parallel()
	e := zktest.StartEnsemble(t, 2)
	b := dial(t, e.URL()+"/x")
	backendtest.Finds(t, b, 10*time.Second, backend.Warn, "quorum", "2 servers tolerate the loss of 0, as 1 would")
	for _, c := range b.Check(t.Context(), 10*time.Second) {
		if strings.Contains(c.Text, "%!") {
			t.Errorf("%+v", c)
		}
	}
}

// TestCheckOfMembersThatAreHidden checks an ensemble whose list of members nobody may read. Only the super user
// can set that.
func TestCheckOfMembersThatAreHidden(t *testing.T) {
	t.Parallel()
	digest := zk.DigestACL(zk.PermAll, "super", "secret")[0].ID
	server := zktest.Start(t, "DigestAuthenticationProvider.superDigest="+digest)
	super := server.Client()
	if err := super.AddAuth("digest", []byte("super:secret")); err != nil {
		t.Fatal(err)
	}
	if _, err := super.SetACL("/zookeeper/config", zk.DigestACL(zk.PermRead, "admin", "secret"), -1); err != nil {
		t.Fatal(err)
	}
	backendtest.Finds(t, dial(t, server.URL()+"/x"), 10*time.Second, backend.Warn, "quorum", "the members of the ensemble cannot be seen")
}

func TestInspectFlagsAnUnreadableRecord(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	b, client := dial(t, server.URL()+"/x"), server.Client()
	h := backendtest.MustAcquire(t, b, exclusive(30*time.Second))
	nodes, _, err := client.Children("/x/j")
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		if _, err := client.Set("/x/j/"+n, []byte("noise"), -1); err != nil {
			t.Fatal(err)
		}
	}
	s := backendtest.InspectOne(t, b, "j")
	if len(s.Holders) != 1 || len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "cannot be read") {
		t.Errorf("inspect: %+v, want a holder and a record that cannot be read", s)
	}
	backendtest.MustRelease(t, h)
}

// TestInspectFlagsAnOverdueLease lets another program wait for an expired lease, which only dlock would end.
func TestInspectFlagsAnOverdueLease(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	b, client := dial(t, server.URL()+"/x"), server.Client()
	backendtest.MustAcquire(t, b, backendtest.Detached(exclusive(time.Second), time.Second))
	if _, err := client.Create("/x/j/_c_0-lock-", nil, zk.FlagEphemeralSequential, zk.WorldACL(zk.PermAll)); err != nil {
		t.Fatal(err)
	}
	if s := backendtest.InspectOne(t, b, "j"); len(s.Waiters) == 1 && len(s.Problems) != 0 {
		t.Errorf("inspect: %+v, want nothing odd while the lease lasts", s)
	}
	backendtest.Eventually(t, "the lease is overdue", func() bool {
		s := backendtest.InspectOne(t, b, "j")
		return len(s.Problems) == 1 && strings.Contains(s.Problems[0], "keeps other programs waiting")
	})
}

// TestNumbersThatAreUsedUp lets a proxy give an entry one of the last numbers.
func TestNumbersThatAreUsedUp(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	direct := dial(t, server.URL()+"/x?recipe=rwlock")
	b := dial(t, "zk://"+relay.Rewrite(t, server.Addr(), relay.Replies, "-__WRIT__0000", "-__WRIT__2147")+"/x?recipe=rwlock")
	_, err := b.Acquire(t.Context(), exclusive(30*time.Second))
	if !errors.Is(err, backend.ErrUnavailable) || !strings.Contains(err.Error(), "the numbers of the queue are used up below /x/j: let nobody use the lock") {
		t.Errorf("%v", err)
	}
	backendtest.MustRelease(t, backendtest.MustAcquire(t, direct, backendtest.NoWait(exclusive(30*time.Second)))) // the entry is gone
}
