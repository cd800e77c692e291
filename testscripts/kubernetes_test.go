//go:build kubernetes

package testscripts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/k8stest"
)

// Run these tests with "make test-all BACKEND=kubernetes".

// TestKubernetesScripts runs the scripts that need only exclusive locks.
func TestKubernetesScripts(t *testing.T) {
	t.Parallel()
	server := k8stest.Start(t)
	files := append(exclusiveOnly(t, scripts(t, "all")), scripts(t, "exclusive")...)
	runScripts(t, files, func(_ string, n int) string { return server.URL(fmt.Sprint("script", n)) }, true)
}

// leases is a namespace where dlock and client-go meet.
type leases struct {
	*k8stest.Server
	dir, url, elector string
}

func newLeases(t *testing.T) leases {
	server := k8stest.Start(t)
	return leases{server, t.TempDir(), server.URL("jobs"), k8stest.Elector(t)}
}

func (l leases) dlock(args ...string) *exec.Cmd { return dlock(l.dir, l.url, args...) }

// elect runs a command as the leader of client-go's leader election. Without the lock, it gives up after wait.
func (l leases) elect(wait time.Duration, name string, command ...string) *exec.Cmd {
	args := []string{"-kubeconfig", l.Kubeconfig(l.Addr(), k8stest.Admin), "-namespace=jobs", "-wait", wait.String(), name}
	c := exec.Command(l.elector, append(args, command...)...)
	c.Dir = l.dir
	return c
}

// TestKubernetesPeers lets dlock and client-go have the same lock, step by step.
func TestKubernetesPeers(t *testing.T) {
	t.Parallel()
	l := newLeases(t)
	release := hold(t, l.dlock("run", "-n", "--ttl=2s", "j", "--", "sh", "-c", "echo held; cat"))
	wantExit(t, l.elect(7*time.Second, "j", "true"), 75) // longer than the lease, which dlock renews
	release(0)
	wantExit(t, l.elect(patience, "j", "true"), 0)
	token := strings.TrimSpace(wantExit(t, l.dlock("acquire", "-n", "--ttl=1h", "j"), 0))
	wantExit(t, l.elect(time.Second, "j", "true"), 75)
	wantExit(t, l.dlock("release", "j", token), 0)

	release = hold(t, l.elect(patience, "j", "sh", "-c", "echo held; cat"))
	if said := wantExit(t, l.dlock("run", "-n", "j", "--", "true"), 75); !strings.Contains(said, "not dlock") {
		t.Errorf("it says nothing about the holder: %s", said)
	}
	wantExit(t, l.dlock("run", "-w=7s", "j", "--", "true"), 75)
	wantOneForeign(t, wantExit(t, l.dlock("inspect", "--json", "j"), 0))
	wantExit(t, l.dlock("release", "--force", "--yes", "j", "ffffff"), 64)
	release(0)
	wantExit(t, l.dlock("run", "-n", "j", "--", "true"), 0)
}

// TestKubernetesPeersContend lets several dlocks and clients of client-go have one lock again and again.
func TestKubernetesPeersContend(t *testing.T) {
	t.Parallel()
	l := newLeases(t)
	if err := os.WriteFile(filepath.Join(l.dir, "section"), []byte(peerSection), 0o600); err != nil {
		t.Fatal(err)
	}
	stop := filepath.Join(l.dir, "stop")
	var all sync.WaitGroup
	contend := func(run func() *exec.Cmd) {
		all.Go(func() {
			for !exists(stop) && !t.Failed() {
				wantExit(t, run(), 0)
				time.Sleep(500 * time.Millisecond) // client-go asks only now and then, and would starve
			}
		})
	}
	for range 3 {
		contend(func() *exec.Cmd { return l.dlock("run", "--ttl=2s", "j", "--", "sh", "section", "dlock", "-x") })
		contend(func() *exec.Cmd { return l.elect(patience, "j", "sh", "section", "client-go", "-x") })
	}
	endContention(t, l.dir, map[string]string{"dlock": "dlock", "client-go": "client-go"}, &all, contentionTime())
}

// TestKubernetesPeersCrash kills dlock, or makes the server fail. The command must end before client-go gets the lock.
func TestKubernetesPeersCrash(t *testing.T) {
	t.Parallel()
	l := newLeases(t)
	const held, down = "exec 9>>guard; flock -n 9 || exit 99; echo held; cat", 5 * time.Second
	for _, tt := range []struct {
		what   string
		strike func(dlock *exec.Cmd)
		code   int
	}{
		{"dlock is killed", func(c *exec.Cmd) { _ = c.Process.Kill() }, -1},
		{"its host crashes", func(c *exec.Cmd) { crash(t, c) }, -1},
		{"the server hangs", func(*exec.Cmd) { l.Stop(); time.Sleep(down); l.Cont() }, 76},
		{"the server restarts", func(*exec.Cmd) { l.Kill(); time.Sleep(down); l.Restart() }, 76},
	} {
		t.Run(tt.what, func(t *testing.T) {
			c := l.dlock("run", "--ttl=3s", "j", "--", "sh", "-c", held)
			release := hold(t, c)
			var next sync.WaitGroup
			next.Go(func() { wantExit(t, l.elect(2*patience, "j", "flock", "-n", "guard", "true"), 0) })
			tt.strike(c)
			next.Wait()
			release(tt.code)
		})
	}

	c := l.elect(patience, "k", "sh", "-c", held)
	release := hold(t, c)
	crash(t, c)
	wantExit(t, l.dlock("run", "-w=1m", "k", "--", "true"), 0)
	release(-1)
}
