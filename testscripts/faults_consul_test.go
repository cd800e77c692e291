//go:build linux && testall

package testscripts

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/consul"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/relay"
)

// consulLock opens the locks below x, for a contender of the test's own.
func consulLock(t *testing.T, s *consultest.Server) *consul.Backend {
	t.Helper()
	opts, err := consul.ParseURL(consulURL(s.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	b := consul.New(opts)
	t.Cleanup(func() { b.Close() })
	return b
}

// consulSession finds the session that holds .lock.
func consulSession(t *testing.T, c *api.Client, key string) string {
	t.Helper()
	p, _, err := c.KV().Get(key, nil)
	if err != nil || p == nil || p.Session == "" {
		t.Fatalf("nobody holds %s: %+v, %v", key, p, err)
	}
	return p.Session
}

// TestConsulCommandIsDeadBeforeAnybodyElseHasTheLock: when a contender straight at the
// server gets the lock, no process of the command lives, and what dlock does later
// touches nobody.
func TestConsulCommandIsDeadBeforeAnybodyElseHasTheLock(t *testing.T) {
	t.Parallel()
	all := maps.Clone(endings)
	all["session destroyed"] = func(l *leased, _ *relay.Relay, s stoppable) func() int {
		client := s.(*consultest.Server).Client()
		if _, err := client.Session().Destroy(consulSession(l.t, client, "x/j/.lock"), nil); err != nil {
			l.t.Error(err)
		}
		return func() int { return 76 }
	}
	eachEnding(t, all, repetitions(1, 34), consultest.Start, cutOffConsul)
}

func cutOffConsul(t *testing.T, s *consultest.Server, end ending) {
	ttl := 4*time.Second + rand.N(2*time.Second)
	r := relay.New(t, s.Addr())
	args, modes := []string{"run"}, []backend.Mode{backendtest.Exclusive, backendtest.Slots(2), backendtest.Shared}
	if rand.N(2) == 0 {
		args, modes = append(args, "--shared"), modes[:2]
	}
	mode := modes[rand.N(len(modes))]
	t.Logf("%v, then %v", args, mode)
	// A holder that had to wait itself knows the next waiter.
	b := consulLock(t, s)
	before := backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive))
	l := startLeased(t, consulURL(r.Addr()), append(args, "--ttl", ttl.Round(time.Millisecond).String(), "--grace", "1", "j", "--", "sh", "-c", tree)...)
	l.await("its place in line", func() bool { return len(backendtest.InspectOne(t, b, "j").Waiters) == 1 })
	next := backendtest.Wait(t, consulLock(t, s), backendtest.Request("j", mode))
	backendtest.MustRelease(t, before)
	l.awaitStart()
	time.Sleep(rand.N(ttl))
	began := time.Now()
	code := end(l, r, s)
	h := next.Hold(t)
	t.Logf("ttl %v: the next one got in after %v", ttl, time.Since(began))
	l.wantReplaced(h, code)
}

// TestConsulGroupSurvivesItsMembers: if one of several readers dies, the others keep a
// writer out, also one that is not dlock; and the settle of a reader whose session was
// destroyed is kept though another one leaves cleanly.
func TestConsulGroupSurvivesItsMembers(t *testing.T) {
	t.Parallel()
	s := consultest.Start(t)
	c := s.Client()
	shared := backendtest.Request("j", backendtest.Shared)
	shared.TTL = 15 * time.Second // also the lock-delay
	first := startLeased(t, consulURL(s.Addr()), "run", "--shared", "--ttl", "3s", "j", "--", "sh", "-c", tree)
	first.awaitStart()
	b := consulLock(t, s)
	second := backendtest.MustAcquire(t, b, shared)
	shared.Token = backendtest.Request("j", backendtest.Shared).Token
	third := backendtest.MustAcquire(t, b, shared)
	writer := backendtest.Wait(t, consulLock(t, s), backendtest.Request("j", backendtest.Exclusive))
	crash(t, first.Cmd)
	backendtest.Eventually(t, "the end of the killed reader's session", func() bool {
		holders := len(backendtest.InspectOne(t, b, "j").Holders)
		for _, h := range []backend.Hold{second, third} {
			if _, err := h.Renew(t.Context()); err != nil {
				t.Fatalf("a survivor cannot renew: %v", err)
			}
		}
		writer.StillWaits(t)
		consulSession(t, c, "x/j/.lock")
		return holders == 2
	})
	queue, _, err := c.KV().List("x.dlock/j/", nil)
	if err != nil {
		t.Fatal(err)
	}
	entry := slices.IndexFunc(queue, func(p *api.KVPair) bool { return strings.Contains(string(p.Value), third.Grant().Token) })
	if _, err := c.Session().Destroy(queue[entry].Session, nil); err != nil {
		t.Fatal(err)
	}
	destroyed := time.Now()
	if err := backendtest.Receive(t, backend.Lost(third), "notice"); err == nil {
		t.Error("no loss")
	}
	t.Logf("noticed after %v", time.Since(destroyed))
	backendtest.MustRelease(t, second)
	backendtest.MustRelease(t, writer.Hold(t))
	if settled := time.Since(destroyed); settled < shared.TTL {
		t.Errorf("the writer got in %v after a reader's session was destroyed, whose command has %v to end", settled, shared.TTL)
	}
}

// TestConsulElectionDisturbsNobody kills the leader of a cluster under a holder and a
// waiter.
func TestConsulElectionDisturbsNobody(t *testing.T) {
	t.Parallel()
	servers := consultest.Cluster(t)
	leader, others := consultest.Leader(t, servers)
	url := consulURL(others[0].Addr())
	l := startLeased(t, url, "run", "--ttl", "60s", "--grace", "1", "j", "--", "sh", "-c", until(0))
	l.awaitStart()
	b := consulLock(t, others[0])
	waiter := startLeased(t, url, "run", "-q", "--ttl", "60s", "j", "--", "touch", "started")
	waiter.await("its place in line", func() bool { return len(backendtest.InspectOne(t, b, "j").Waiters) == 1 })
	leader.Kill()
	killed := time.Now()
	l.await("another leader", func() bool {
		_, err := others[0].Client().KV().Put(&api.KVPair{Key: "probe"}, nil)
		return err == nil
	})
	t.Logf("no leader for %v", time.Since(killed))
	time.Sleep(3 * time.Second)
	l.write("go")
	l.wantCode(0)
	waiter.wantCode(0)
	if !waiter.exists("started") || l.said() != "" {
		t.Errorf("stderr of the holder:\n%s", l.said())
	}
}

// TestConsulReleaseIntoAHole: the exit code is the command's, and the end is told.
func TestConsulReleaseIntoAHole(t *testing.T) {
	t.Parallel()
	s := consultest.Start(t)
	r := relay.New(t, s.Addr())
	l := startLeased(t, consulURL(r.Addr()), "run", "--ttl", "9s", "j", "--", "sh", "-c", until(7))
	l.awaitStart()
	r.Hole()
	l.write("go")
	l.wantCode(7)
	if said := l.said(); !regexp.MustCompile(`could not be released, and expires in [1-9][\d.]*s: `).MatchString(said) { // the TTL is long over
		t.Errorf("stderr:\n%s", said)
	}
	r.Pass()
	l = startLeased(t, consulURL(r.Addr()), "run", "-w", "1m", "--ttl", "9s", "j", "--", "sh", "-c", until(7))
	l.awaitStart()
	r.Hole()
	l.write("go")
	time.Sleep(3 * time.Second)
	r.Pass()
	l.wantCode(7)
	if said := l.said(); strings.Contains(said, "not released") {
		t.Errorf("stderr:\n%s", said)
	}
	backendtest.MustRelease(t, backendtest.MustAcquire(t, consulLock(t, s), backendtest.NoWait(backendtest.Request("j", backendtest.Exclusive))))
}

// TestConsulTTLIsRaisedOnce: TTLs that the server does not have.
func TestConsulTTLIsRaisedOnce(t *testing.T) {
	t.Parallel()
	s := consultest.Start(t, `session_ttl_min = "10s"`)
	for _, ttl := range []string{"1s", "7500ms", "9999ms"} {
		l := startLeased(t, consulURL(s.Addr()), "run", "-v", "--ttl", ttl, "j", "--", "sh", "-c", until(0))
		l.awaitStart()
		st := backendtest.InspectOne(t, consulLock(t, s), "j")
		if len(st.Holders) != 1 || st.Holders[0].Left != 10*time.Second {
			t.Errorf("%s is shown as %+v", ttl, st.Holders)
		}
		l.write("go")
		l.wantCode(0)
		if said := l.said(); strings.Count(said, "shorter than 10s") != 1 {
			t.Errorf("%s: stderr:\n%s", ttl, said)
		}
	}
}

// TestConsulUsers: an ACL token is shown nowhere, and one without rights gets exit code 77.
func TestConsulUsers(t *testing.T) {
	t.Parallel()
	const manager = "7f3a0c51-29f5-4c30-9e0b-aa11bb22cc33"
	s := consultest.StartSecured(t, manager)
	dir := t.TempDir()
	for user, url := range map[string]string{
		"manager": "consul://:" + manager + "@" + s.Addr() + "/y", "nobody": "consul://" + s.Addr() + "/y",
		"wrong": "consul://:00000000-29f5-4c30-9e0b-aa11bb22cc33@" + s.Addr() + "/y",
	} {
		if err := os.WriteFile(filepath.Join(dir, user), []byte(url), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		user, what string
		code       int
	}{
		{"manager", `-v run j -- sh -c 'tr "\0" "\n" </proc/$PPID/cmdline; env'`, 0},
		{"manager", "acquire --ttl 1h k", 0},
		{"manager", "run -n k -- true", 75},
		{"manager", "inspect --json -v", 0},
		{"nobody", "run -n j -- true", 77},
		{"nobody", "acquire new", 77},
		{"wrong", "run -n j -- true", 77},
		{"wrong", "inspect k", 77},
	} {
		c := exec.Command("sh", "-c", fmt.Sprintf("unset DLOCK_BACKEND; exec dlock --backend-file %s/%s %s", dir, step.user, step.what))
		out, _ := c.CombinedOutput()
		if got := c.ProcessState.ExitCode(); got != step.code || strings.Contains(string(out), "29f5-4c30") {
			t.Errorf("%s: dlock %s: exit code %d, want %d\n%s", step.user, step.what, got, step.code, out)
		}
	}
}

// TestConsulHandsOverInNoTime lets three shells run dlock again and again. A session that
// has ended keeps a key locked for the lock-delay, and clients that are not told wait for
// 5 s then; after a clean release there is nothing of that.
func TestConsulHandsOverInNoTime(t *testing.T) {
	t.Parallel()
	rounds := repetitions(7, 334) // of each
	dir, url, began := t.TempDir(), consultest.Start(t).URL()+"/x", time.Now()
	loop := fmt.Sprintf("for i in $(seq %d); do dlock -q -b %s run j -- sh -c 'echo x >>turns; sleep 0.1' || exit; done", rounds, url)
	var all sync.WaitGroup
	for range 3 {
		c := exec.Command("sh", "-c", loop)
		c.Dir = dir
		all.Go(func() {
			if out, err := c.CombinedOutput(); err != nil || len(out) > 0 {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
	all.Wait()
	turns, _ := os.ReadFile(filepath.Join(dir, "turns"))
	n := strings.Count(string(turns), "x")
	between := time.Since(began)/time.Duration(n) - 100*time.Millisecond
	t.Logf("%d turns, %v from one to the next", n, between)
	if n != 3*rounds || between > 3*time.Second {
		t.Errorf("%d turns, want %d; %v from one to the next", n, 3*rounds, between)
	}
}
