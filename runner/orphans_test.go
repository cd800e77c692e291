//go:build linux

package runner

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// worker returns the command line of a process that no other test has, and kills that process at the end.
func worker(t *testing.T) string {
	command := unique("sleep 301")
	t.Cleanup(func() { signalAll(unix.SIGKILL, find(command)...) })
	return command
}

// untagged runs a command without its tag, as pam_limits may do.
const untagged = "prlimit --locks=unlimited "

// The command kills dlock at once, so dlock cannot have told the guard of these orphans.
func TestKilledRunLeavesNoOrphan(t *testing.T) {
	eachUser(t, func(t *testing.T, prepare func(*run)) {
		for _, start := range []string{"env -i timeout 100 ", "env -i setsid ", untagged + "setsid "} {
			job := worker(t)
			r := newRun(t, "", "sh", "-c", "("+start+"sh -c 'echo; exec "+job+"' &) | read up; kill -9 $PPID; sleep 300")
			prepare(r)
			r.launch()
			r.ended()
			eventually(t, "the lock", r.lockable)
			if running(job) || running("sh -c echo; exec "+job) {
				t.Errorf("%s: still alive when the lock was free", start)
			}
		}
	})
}

func TestGuardIsToldOfOrphansWithoutTagAndMark(t *testing.T) {
	job := worker(t)
	r := newRun(t, "", "sh", "-c", untagged+"env -i timeout 100 "+job+" &")
	r.begin()
	r.awaitEvent(WaitingForBackground)
	eventually(t, job, func() bool { return running(job) })
	first := r.awaitGuard(0)
	_ = unix.Kill(first.PID, unix.SIGKILL)
	r.awaitGuard(first.PID)
	_ = r.Process.Kill()
	eventually(t, "the lock", r.lockable)
	if running(job) {
		t.Error("the job is still alive")
	}
}

func TestKilledRunLeavesTheDaemonOfAnotherRunAlone(t *testing.T) {
	daemon := worker(t)
	r := newRun(t, "", "sleep", "300")
	r.begin()
	other := newRun(t, "", "sh", "-c", "setsid -f "+daemon)
	other.begin()
	other.finish()
	eventually(t, daemon, func() bool { return running(daemon) })
	_ = r.Process.Kill()
	eventually(t, "the lock", r.lockable)
	if left := find(daemon); len(left) != 1 || left[0].Stopped {
		t.Errorf("the daemon is %+v", left)
	}
}

// A nested run must come to its end, where it releases its lock.
func TestNestedRunOutlivesItsKilledCommand(t *testing.T) {
	self, _ := os.Executable()
	for _, sig := range []unix.Signal{unix.SIGTERM, unix.SIGKILL, unix.SIGSTOP} {
		inner := newRun(t, "")
		r := newRun(t, "-grace 100ms -kill-in 2s -renew 100ms", self, "mini", "-log", inner.log, "-mark", "inner", "--", "sh", "-c", deaf)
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

func TestTerminatedCommandThatSucceeds(t *testing.T) {
	for sig, want := range map[string]bool{"TERM": true, "INT": true, "USR1": false} {
		r := newRun(t, "", "sh", "-c", "trap 'exit 0' "+sig+"; kill -"+sig+" $PPID; while :; do sleep 0.01; done")
		r.launch()
		if got := r.finish(); got.Code != 0 || got.Terminated != want {
			t.Errorf("%s: result %+v", sig, got)
		}
	}
}
