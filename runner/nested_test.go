//go:build linux

package runner

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// A nested run must come to its end, where it releases its lock.
func TestNestedRunOutlivesItsKilledCommand(t *testing.T) {
	t.Parallel()
	self, _ := os.Executable()
	for _, sig := range []unix.Signal{unix.SIGTERM, unix.SIGKILL, unix.SIGSTOP} {
		inner := newRun(t, "")
		r := newRun(t, "-grace 100ms -kill-in 2s -renew 100ms", self, "mini", "-log", inner.log, "--", "sh", "-c", deaf)
		path := r.output()
		r.begin()
		r.says(path, "ready")
		_ = r.Process.Signal(sig)
		got := inner.await("the end of the nested run after "+unix.SignalName(sig), func(rec record) bool { return rec.Result != nil })
		if got.Result.Signal != unix.SIGKILL {
			t.Errorf("%v: result %+v", sig, got.Result)
		}
		_ = r.Process.Signal(unix.SIGCONT)
		r.ended()
		if sig != unix.SIGKILL {
			r.awaitEvent(Killed)
		}
	}
}

// killHangingNestedRun runs a script, and then a nested run whose release hangs, in one process group. It returns when
// the outer run has killed the command of the nested one.
func killHangingNestedRun(t *testing.T, script string) (r *run, nestedPID int) {
	self, _ := os.Executable()
	inner := newRun(t, "")
	r = newRun(t, "-grace 100ms", "sh", "-c", script+"\n"+`exec "$@"`, "sh", self, "mini", "-hang", "-log", inner.log, "--", "sh", "-c", deaf)
	r.Dir = r.workDir
	path := r.output()
	nestedPID = r.begin()
	r.says(path, "ready")
	_ = r.Process.Signal(unix.SIGTERM)
	inner.await("the end of the nested run's command", func(rec record) bool { return rec.Result != nil })
	return r, nestedPID
}

// A nested run needs the CPU to release its lock. If the release hangs, the run is killed.
func TestNestedRunIsNotStoppedWhileItReleases(t *testing.T) {
	t.Parallel()
	r, pid := killHangingNestedRun(t, "")
	stops, stopped := 0, false
	eventually(t, "the end of the nested run", func() bool {
		p, err := proc.Get(pid)
		if p.Stopped && !stopped {
			stops++
		}
		stopped = p.Stopped
		return err != nil || p.Zombie
	})
	if stops > 2 { // the round that last saw the command, and the one that finds nothing else
		t.Errorf("the nested run was stopped %d times", stops)
	}
	if got := r.finish(); got.Signal != unix.SIGKILL {
		t.Errorf("result %+v", got)
	}
}

// A process that replaces itself all the time escapes a search, unless its group is stopped.
func TestNestedRunDoesNotShelterItsGroup(t *testing.T) {
	t.Parallel()
	r, _ := killHangingNestedRun(t, `step='echo >>steps || exit; sh -c "$0" "$0" &'; (trap "" TERM; sh -c "$step" "$step")`)
	steps := func() int {
		data, _ := os.ReadFile(filepath.Join(r.workDir, "steps"))
		return len(data)
	}
	before := steps()
	r.finish()
	if n := steps() - before; before == 0 || n > 20 { // a few may fit between two rounds
		t.Errorf("the command started %d processes before it was killed, and %d afterwards", before, n)
	}
}

// If an outer and a nested run are killed together, the outer guard finds the cleanup process of the nested one.
func TestKillerLeavesAStartingCleanupAlone(t *testing.T) {
	t.Parallel()
	needsLinux(t, "a cleanup process")
	becomeTracer(t)
	r := newRun(t, "")
	r.Args, r.Env = []string{cleanupName}, []string{}
	r.Stdin = bytes.NewReader(cleanupInput(r.log, r.mark))
	r.SysProcAttr.Ptrace = true // halts it before its first instruction
	if err := r.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Wait() }()
	_, _ = unix.Wait4(r.Process.Pid, nil, 0, nil)
	cleanup, _ := proc.Get(r.Process.Pid)
	new(killer).kill([]proc.Process{cleanup}, group{}, boottime.Instant(0))
	if err := unix.PtraceDetach(cleanup.PID); err != nil {
		_ = r.Process.Kill()
		t.Fatal(err)
	}
	r.wantCleanup()
}
