//go:build linux

package runner

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/integration"
)

const tree = "sleep 300 | cat & sleep 300"

var treeParts = []string{"sleep 300", "sleep 300", "cat"}

// rounds returns how often a test repeats a kill.
func rounds() int {
	if os.Getenv("DLOCK_FULL") == "1" {
		return 100
	}
	return 3
}

// tally counts kills and how long it took until nothing was left.
type tally struct {
	t                *testing.T
	obtainable, done int
	took             []time.Duration
}

// check waits for the lock after a kill. No process of the command may be alive then.
func (c *tally) check(r *run, killed time.Time) {
	c.t.Helper()
	eventually(c.t, "the lock", r.lockable)
	if alive := r.left(); len(alive) > 0 {
		c.obtainable++
		c.t.Errorf("the lock was obtainable while these were alive: %v", names(alive))
	}
	r.gone()
	c.took = append(c.took, time.Since(killed))
	c.done++
}

func (c *tally) report() {
	slices.Sort(c.took)
	n := len(c.took)
	c.t.Logf("%d kills, obtainable %d; gone after p50 %v, max %v", c.done, c.obtainable, c.took[n/2], c.took[n-1])
}

// asNobody makes a run unprivileged.
func asNobody(r *run, program string) {
	r.Path = program
	r.SysProcAttr.Credential = &syscall.Credential{Uid: 65534, Gid: 65534}
	for dir := r.workDir; dir != os.TempDir() && dir != "/"; dir = filepath.Dir(dir) {
		_ = os.Chmod(dir, 0o755)
	}
}

// readableProgram copies this binary to where everybody can execute it.
func readableProgram(t *testing.T) string {
	self, _ := os.Executable()
	content, err := os.ReadFile(self)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "runner")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	_ = os.Chmod(dir, 0o755)
	path := filepath.Join(dir, "runner.test")
	writeProgram(t, path, content, 0o755)
	return path
}

// eachUser runs a test as the current user, and also as nobody in integration tests as root.
func eachUser(t *testing.T, test func(t *testing.T, prepare func(*run))) {
	t.Run("self", func(t *testing.T) { test(t, func(*run) {}) })
	t.Run("nobody", func(t *testing.T) {
		integration.NeedsPtrace(t)
		program := readableProgram(t)
		test(t, func(r *run) { asNobody(r, program) })
	})
}

func TestKilledRunLeavesNothing(t *testing.T) {
	t.Parallel()
	eachUser(t, func(t *testing.T, prepare func(*run)) {
		c := &tally{t: t}
		for range rounds() {
			r := newRun(t, "", "sh", "-c", tree)
			prepare(r)
			r.begin()
			r.has(treeParts...)
			_ = r.Process.Kill()
			c.check(r, time.Now())
		}
		c.report()
	})
}

func TestRunKilledWhileStarting(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, prepare func(*run)) {
		c := &tally{t: t}
		for range rounds() {
			r := newRun(t, "", "sh", "-c", tree)
			prepare(r)
			r.launch()
			r.await("the start", func(rec record) bool { return rec.Start })
			time.Sleep(rand.N(25 * time.Millisecond))
			_ = r.Process.Kill()
			c.check(r, time.Now())
		}
		c.report()
	}
	eachUser(t, test)
	t.Run("setuid", func(t *testing.T) { // its children are not told of its death
		integration.NeedsPtrace(t)
		program := readableProgram(t)
		if err := os.Chmod(program, 0o755|os.ModeSetuid); err != nil {
			t.Fatal(err)
		}
		test(t, func(r *run) { asNobody(r, program) })
	})
}

func TestKilledRunLeavesNoDaemon(t *testing.T) {
	t.Parallel()
	commands := map[string]string{
		"setsid":       "setsid sleep 301 & sleep 300",
		"double fork":  "(setsid sh -c 'sleep 301 & exit' &) ; sleep 300",
		"nested shell": "setsid sh -c 'setsid sleep 301; true' & sleep 300",
	}
	for name, line := range commands {
		t.Run(name, func(t *testing.T) {
			c := &tally{t: t}
			for range rounds() {
				r := newRun(t, "", "sh", "-c", line)
				r.begin()
				r.has("sleep 301", "sleep 300")
				_ = r.Process.Kill()
				c.check(r, time.Now())
			}
			c.report()
		})
	}
}

// The guard process still exists while dlock releases the lock. A crash at that time must not kill what a command has left
// after a normal end.
func TestCrashAfterTheCommandKillsNothing(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-crash -survivors ignore", "sh", "-c", "sleep 301 & sleep 0.1")
	r.begin()
	r.finish()
	eventually(t, "the end of the guard process", r.lockable)
	r.has("sleep 301")
}

// Programs such as "su - USER" clear the environment and leave the session. They are not daemons: their parent waits.
func TestKilledRunLeavesNoProcessWithoutEnvironment(t *testing.T) {
	t.Parallel()
	for _, start := range []string{"env -i setsid -w ", "timeout 100 env -i "} {
		for range rounds() {
			worker := unique("sleep 301")
			r := newRun(t, "", "sh", "-c", start+worker+"; :")
			r.begin()
			eventually(t, worker, func() bool { return running(worker) })
			_ = r.Process.Kill()
			eventually(t, "the lock", r.lockable)
			for _, p := range find(worker) {
				t.Errorf("%s%s: still alive when the lock was free", start, worker)
				_ = unix.Kill(p.PID, unix.SIGKILL)
			}
		}
	}
}

// A daemon may end as soon as the command is dead. The guard must find the children of the daemon first.
func TestKilledRunLeavesNoChildOfADaemon(t *testing.T) {
	t.Parallel()
	worker := unique("sleep 301")
	r := newRun(t, "", "sh", "-c", "sleep 300 | setsid -f sh -c 'env -i "+worker+" & cat'")
	r.begin()
	r.has("cat")
	eventually(t, worker, func() bool { return running(worker) })
	_ = r.Process.Kill()
	eventually(t, "the lock", r.lockable)
	if left := find(worker); len(left) > 0 {
		t.Error("the child of the daemon still runs")
		signalAll(unix.SIGKILL, left...)
	}
}

// su and sudo run as root. They stop themselves when their child is stopped, and an unprivileged guard could not
// continue them.
func TestKilledRunLeavesNoStoppedSu(t *testing.T) {
	t.Parallel()
	integration.NeedsPtrace(t)
	program, worker := readableProgram(t), unique("sleep 301")
	r := newRun(t, "", "sh", "-c", "setpriv --reuid 0 --regid 0 --clear-groups su -s /bin/sh nobody -c '"+worker+"; :'; :")
	asNobody(r, program)
	r.SysProcAttr.AmbientCaps = []uintptr{unix.CAP_SETGID, unix.CAP_SETUID}
	r.begin()
	eventually(t, worker, func() bool { return running(worker) })
	_ = r.Process.Kill()
	eventually(t, "the lock", r.lockable)
	if running(worker) {
		t.Error("the command still runs")
	}
}

// The process group of a stranger may be unknown here, if its leader is in another process namespace.
func TestGuardKnowsNoStrangers(t *testing.T) {
	list := map[int]proc.Process{1: {PID: 1}, 7: {PID: 7, PPID: 1}}
	if tree := (processTree{members: map[int]proc.Process{}}); tree.orphaned(list[7], map[int]proc.Process{1: {PID: 1, PGID: 1}}) {
		t.Error("a stranger belongs to the command")
	}
}

func TestKilledRunLeavesNothingOfANestedRun(t *testing.T) {
	t.Parallel()
	self, _ := os.Executable()
	for range rounds() {
		r := newRun(t, "", self, "mini", "--", "sh", "-c", "setsid sleep 301 & sleep 300")
		r.begin()
		r.has("sleep 301", "sleep 300")
		_ = r.Process.Kill()
		(&tally{t: t}).check(r, time.Now())
	}
}

// The outer run waits for the guard process of a nested run that was killed.
func TestKilledNestedRunKeepsTheLock(t *testing.T) {
	t.Parallel()
	self, _ := os.Executable()
	r := newRun(t, "", "sh", "-c", `"$RUN" mini sh -c 'setsid sleep 301 & wait'; exit 3`)
	r.Env = append(r.Env, "RUN="+self)
	r.begin()
	r.has("sleep 301")
	var inner, guard proc.Process
	eventually(t, "the nested run has a guard", func() (found bool) {
		list, _ := proc.List()
		for _, p := range proc.Descendants(list, r.Process.Pid, nil) {
			if g, ok := guardOf(p.PID); ok {
				inner, guard, found = p, g, true
			}
		}
		return found
	})
	suspend(t, guard.PID)
	_ = unix.Kill(inner.PID, unix.SIGKILL)
	select {
	case <-r.waited:
		t.Errorf("the outer run ended, but %v still runs", names(r.left()))
	case <-time.After(200 * time.Millisecond): // a faulty run ends earlier
	}
	_ = unix.Kill(guard.PID, unix.SIGCONT)
	if got := r.finish(); got.Code != 3 {
		t.Errorf("result %+v, want 3", got)
	}
	r.gone()
}

func TestStoppedRunIsDeadAtItsDeadline(t *testing.T) {
	t.Parallel()
	eachUser(t, func(t *testing.T, prepare func(*run)) {
		for range max(rounds()/5, 1) { // each takes two seconds
			hidden := unique("sleep 301")
			r := newRun(t, "-kill-in 2s -renew 100ms", "sh", "-c", "env -i setsid "+hidden+" & "+tree)
			prepare(r)
			r.begin()
			r.has(treeParts...)
			eventually(t, hidden, func() bool { return running(hidden) })
			_ = r.Process.Signal(unix.SIGSTOP)
			r.gone()
			eventually(t, "the end of "+hidden, func() bool { return !running(hidden) })
			if r.lockable() {
				t.Error("a stopped run lost its lock")
			}
			_ = r.Process.Signal(unix.SIGCONT)
			if got := r.finish(); got.Cause != Deadline || got.Code != 137 {
				t.Errorf("result %+v, want Deadline and 137", got)
			}
		}
	})
}

func TestStoppedRunWithoutDeadlineGoesOn(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", "sleep 2; echo done")
	path := r.output()
	r.begin()
	_ = r.Process.Signal(unix.SIGSTOP)
	r.says(path, "done")
	_ = r.Process.Signal(unix.SIGCONT)
	if got := r.finish(); got.Cause != Ended || got.Code != 0 {
		t.Errorf("result %+v, want a plain end", got)
	}
}
