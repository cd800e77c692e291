//go:build linux && testall

package testscripts

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

// lockedScript locks itself, and stays inside until it is killed. It also locks a file that dlock does not know, which
// shows if two scripts are inside at once. No child that lives on keeps that file open.
const lockedScript = `
dlock acquire --ttl 2s --grace 0.1s --pid $$ j >/dev/null 2>>messages || exit
exec 9>>guard
flock -n 9 || echo "pid $$ is inside together with another script" >>faults
echo $$ >inside.$$ && mv inside.$$ inside 9>&-
exec sleep 600
`

// TestAcquirePidUnderKills kills scripts, the background processes that keep their locks, and the server.
func TestAcquirePidUnderKills(t *testing.T) {
	t.Parallel()
	t.Run("file", func(t *testing.T) {
		t.Parallel()
		killAround(t, directory(workDir, 0)+"-under-kills", killScript, killKeeper, killGuard)
	})
	t.Run("redis", func(t *testing.T) {
		t.Parallel()
		server := redistest.Start(t, "--appendonly", "yes", "--appendfsync", "always")
		restart := func(*testing.T, int) { server.Restart() }
		killAround(t, server.URL(), killScript, killKeeper, killGuard, restart)
	})
}

// TestAcquirePidLeavesASuspendedJobAlone: while all is well with the lock, dlock continues no process that somebody has
// suspended with Ctrl-Z.
func TestAcquirePidLeavesASuspendedJobAlone(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	l := &leased{Cmd: exec.Command("sh", "-c", `sh -c 'dlock acquire --ttl 6s --pid $$ j >/dev/null && touch started; exec sleep 600'; true`), t: t}
	l.Dir, l.Env = t.TempDir(), append(os.Environ(), "DLOCK_BACKEND="+s.URL())
	l.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := l.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = syscall.Kill(-l.Process.Pid, syscall.SIGKILL)
		_ = l.Wait()
	}()
	l.awaitStart()
	l.signal(syscall.SIGSTOP)
	for range 3 { // dlock looks at the process after each renewal
		l.awaitRenewal(s, "j")
	}
	if p, err := proc.Get(l.Process.Pid); err != nil || !p.Stopped {
		t.Errorf("the parent of the script is %+v, %v; want it stopped", p, err)
	}
}

// killAround lets scripts compete for a lock, and calls one of kills at random for the script that is inside.
func killAround(t *testing.T, url string, kills ...func(t *testing.T, script int)) {
	rounds := repetitions(20, 200)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "script"), []byte(lockedScript), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var scripts sync.WaitGroup
	for range 4 {
		scripts.Go(func() {
			for ctx.Err() == nil {
				c := exec.CommandContext(ctx, "sh", "script")
				c.Dir, c.Env = dir, append(os.Environ(), "DLOCK_BACKEND="+url)
				_ = c.Run() // it is killed
			}
		})
	}
	defer func() {
		stop()
		scripts.Wait()
		if out, err := dlock(dir, url, "run", "-w", "1m", "j", "--", "true").CombinedOutput(); err != nil {
			t.Errorf("the lock is not free at the end: %v\n%s", err, out)
		}
	}()

	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	entered := map[int]bool{}
	for range rounds {
		script := 0
		backendtest.Eventually(t, "a script inside", func() bool {
			text, _ := os.ReadFile(filepath.Join(dir, "inside"))
			script, _ = strconv.Atoi(strings.TrimSpace(string(text)))
			return running(script)
		})
		entered[script] = true
		time.Sleep(time.Duration(random.Int64N(int64(20 * time.Millisecond))))
		kills[random.IntN(len(kills))](t, script)
	}
	t.Logf("%d kills, %d scripts were inside", rounds, len(entered))
	if faults, err := os.ReadFile(filepath.Join(dir, "faults")); err == nil {
		t.Errorf("faults:\n%s", faults)
	}
}

func killScript(t *testing.T, script int) {
	_ = syscall.Kill(script, syscall.SIGKILL)
	backendtest.Eventually(t, "the end of the script", func() bool { return !running(script) })
}

// killKeeper kills the background process. The guard process must then kill the script.
func killKeeper(t *testing.T, script int) {
	_ = syscall.Kill(keeperOf(script), syscall.SIGKILL)
	backendtest.Eventually(t, "the end of the script", func() bool { return !running(script) })
}

// killGuard kills the guard process. The background process must replace it.
func killGuard(t *testing.T, script int) {
	keeper := keeperOf(script)
	old := guardOf(keeper)
	_ = syscall.Kill(old, syscall.SIGKILL)
	backendtest.Eventually(t, "a new guard process", func() bool {
		now := guardOf(keeper)
		return now != none && now != old || !running(script)
	})
}

// keeperOf returns the background process that keeps the lock for a script.
func keeperOf(script int) int {
	return find(func(_ proc.Process, line string) bool {
		return strings.HasPrefix(line, "dlock-keeper ") && strings.Contains(line, fmt.Sprintf(" --pid %d ", script))
	})
}

func guardOf(keeper int) int {
	return find(func(p proc.Process, line string) bool { return p.PPID == keeper && line == "lock-guard" })
}

// none is the number of no process.
const none = 1 << 30

// find returns the first process that matches, or none.
func find(matches func(p proc.Process, line string) bool) int {
	list, _ := proc.List()
	for _, p := range list {
		if !p.Zombie && matches(p, proc.Command(p.PID)) {
			return p.PID
		}
	}
	return none
}

func running(pid int) bool {
	p, err := proc.Get(pid)
	return err == nil && !p.Zombie
}
