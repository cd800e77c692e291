//go:build linux && testall

package testscripts

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/dlock/dlock/backend/etcd"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
)

// etcdPlace is a prefix on a server that dlock shares with etcdctl lock.
type etcdPlace struct {
	*etcdtest.Server
	t   *testing.T
	dir string
}

func (p etcdPlace) dlock(args ...string) *exec.Cmd { return dlock(p.dir, p.URL()+"/jobs", args...) }

// etcdctl returns etcdctl lock with a lock below the prefix. It does not pass its standard input on to the command, which
// has it as file descriptor 3.
func (p etcdPlace) etcdctl(name string, command ...string) *exec.Cmd {
	lock := p.Ctl(append([]string{"lock", "--ttl=2", "jobs/" + name, "--"}, command...)...)
	c := exec.Command("sh", append([]string{"-c", `exec 3<&0; exec "$@"`, "sh"}, lock.Args...)...)
	c.Dir, c.Env = p.dir, lock.Env
	return c
}

// waiting returns once n processes wait for the lock, as dlock sees them.
func (p etcdPlace) waiting(name string, n int) {
	p.t.Helper()
	backendtest.Eventually(p.t, "the waiter is in the queue", func() bool {
		var report struct{ Locks []struct{ Waiters []any } }
		text := wantExit(p.t, p.dlock("inspect", "--json", name), 0)
		return json.Unmarshal([]byte(text), &report) == nil && len(report.Locks) == 1 && len(report.Locks[0].Waiters) == n
	})
}

// TestEtcdPeers lets dlock and etcdctl lock wait for each other.
func TestEtcdPeers(t *testing.T) {
	t.Parallel()
	p := etcdPlace{etcdtest.Start(t), t, t.TempDir()}
	for _, mode := range []string{"--grace=5s", "--shared", "--slots=2"} {
		release := hold(t, p.dlock("run", "-n", mode, "j", "--", "sh", "-c", "echo held; cat"))
		var done sync.WaitGroup
		done.Go(func() { wantExit(t, p.etcdctl("j", "touch", "ran"), 0) })
		p.waiting("j", 1)
		if exists(filepath.Join(p.dir, "ran")) {
			t.Errorf("etcdctl lock does not wait for dlock run %s", mode)
		}
		release(0)
		done.Wait()
		if os.Remove(filepath.Join(p.dir, "ran")) != nil {
			t.Error("etcdctl lock did not run its command")
		}
	}
	token := strings.TrimSpace(wantExit(t, p.dlock("acquire", "-n", "--ttl=1h", "j"), 0))
	var done sync.WaitGroup
	done.Go(func() { wantExit(t, p.etcdctl("j", "true"), 0) })
	p.waiting("j", 1)
	wantExit(t, p.dlock("release", "j", token), 0)
	done.Wait()

	release := hold(t, p.etcdctl("j", "sh", "-c", "echo held; cat <&3"))
	wantHeldByOther(t, p.dlock, "not dlock, reason: the key jobs/j/")
	done.Go(func() { wantExit(t, p.dlock("run", "j", "--", "true"), 0) })
	p.waiting("j", 1)
	release(0)
	done.Wait()
}

// TestEtcdPeersContend lets both take one lock again and again.
func TestEtcdPeersContend(t *testing.T) {
	t.Parallel()
	p := etcdPlace{etcdtest.Start(t), t, t.TempDir()}
	if err := os.WriteFile(filepath.Join(p.dir, "section"), []byte(peerSection), 0o600); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	contend := func(c func() *exec.Cmd) {
		for !exists(filepath.Join(p.dir, "stop")) && !t.Failed() {
			wantExit(t, c(), 0)
		}
	}
	for range 3 {
		all.Go(func() { contend(func() *exec.Cmd { return p.dlock("run", "j", "--", "sh", "section", "dlock", "-x") }) })
		all.Go(func() { contend(func() *exec.Cmd { return p.etcdctl("j", "sh", "section", "etcdctl", "-x") }) })
	}
	endContention(t, p.dir, map[string]string{"dlock": "dlock", "etcdctl": "etcdctl"}, &all, contentionTime())
	wantExit(t, p.dlock("run", "-n", "j", "--", "true"), 0)
}

// TestEtcdPeersCrash kills a holder of either kind. Then the other one gets the lock.
func TestEtcdPeersCrash(t *testing.T) {
	t.Parallel()
	p := etcdPlace{etcdtest.Start(t), t, t.TempDir()}
	for _, tt := range []struct{ dead, next *exec.Cmd }{
		{p.dlock("run", "--ttl=2s", "j", "--", "sh", "-c", "echo held; cat"), p.etcdctl("j", "true")},
		{p.etcdctl("j", "sh", "-c", "echo held; cat <&3"), p.dlock("run", "j", "--", "true")},
	} {
		release := hold(t, tt.dead)
		crash(t, tt.dead)
		wantExit(t, tt.next, 0)
		release(-1)
	}
}

// TestEtcdCommandIsDeadBeforeAnybodyElseHasTheLock checks that no process of a command lives when another holder gets the lock.
func TestEtcdCommandIsDeadBeforeAnybodyElseHasTheLock(t *testing.T) {
	t.Parallel()
	url := func(addr string) string { return "etcd://" + addr + "/x" }
	eachEnding(t, endings, repetitions(1, 34), etcdtest.Start, func(t *testing.T, s *etcdtest.Server, end ending) {
		opts, err := etcd.ParseURL(url(s.Addr()))
		if err != nil {
			t.Fatal(err)
		}
		b := etcd.New(opts)
		defer b.Close()
		cutOff(t, s, s.Addr(), url, b, end)
	})
}
