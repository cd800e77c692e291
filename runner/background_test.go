//go:build linux

package runner

import (
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/integration"
)

func TestSurvivorsAreWaitedFor(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", "sleep 300 & exit 3")
	r.begin()
	event := r.awaitEvent(WaitingForBackground)
	if p := event.Event.Processes; len(p) != 1 || p[0].Command != "sleep" {
		t.Errorf("survivors %v", p)
	}
	if r.lockable() {
		t.Error("the lock does not cover survivors")
	}
	_ = unix.Kill(event.Event.Processes[0].PID, unix.SIGKILL)
	if got := r.finish(); got.Code != 3 || got.Cause != Ended {
		t.Errorf("result %+v, want 3", got)
	}
}

// timeout(1) and the shell give a job its own process group.
func TestJobInItsOwnGroupIsWaitedFor(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "bash", "-c", "timeout 302 sleep 300 & set -m; sleep 301 & exit 3")
	r.begin()
	r.has("timeout 302 sleep 300", "sleep 300", "sleep 301")
	r.waitsForBackground()
}

// waitsForBackground checks that the lock covers what a command has left that returned 3, and stops it.
func (r *run) waitsForBackground() {
	r.t.Helper()
	r.awaitEvent(WaitingForBackground)
	if r.lockable() {
		r.t.Error("the lock does not cover the background processes")
	}
	_ = r.Process.Signal(unix.SIGTERM)
	if got := r.finish(); got.Code != 3 {
		r.t.Errorf("result %+v, want 3", got)
	}
	r.gone()
}

// A background process whose parent left the group is not a child of this process.
func TestSurvivorOfAnotherParentIsWaitedFor(t *testing.T) {
	t.Parallel()
	script := `(sleep 300 & exec setsid sh -c "touch left; sleep 301; true") & until [ -e left ]; do sleep 0.01; done`
	r := newRun(t, "", "sh", "-c", script)
	r.Dir = r.workDir
	r.begin()
	p := r.awaitEvent(WaitingForBackground).Event.Processes
	if len(p) != 1 || p[0].Command != "sleep" {
		t.Errorf("survivors %v", p)
	}
	_ = unix.Kill(p[0].PID, unix.SIGKILL)
	r.finish()
}

func TestSurvivorsAreKilled(t *testing.T) {
	t.Parallel()
	script := `(trap "" TERM; : >trapped; exec sleep 300) & setsid sh -c ': >left; exec sleep 301' &
		until [ -e trapped ] && [ -e left ]; do sleep 0.01; done; exit 3`
	r := newRun(t, "-survivors kill -grace 200ms", "sh", "-c", script)
	r.Dir = r.workDir
	r.begin()
	got := r.finish()
	if got.Code != 3 || got.Cause != Ended {
		t.Errorf("result %+v, want 3", got)
	}
	r.awaitEvent(StoppingBackground)
	eventually(t, "the daemon alone", func() bool { // a process has no command line during an exec
		left := r.left()
		return len(left) == 1 && names(left)[0].Command == "sleep 301"
	})
}

func TestSurvivorsAreIgnored(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-survivors ignore", "sh", "-c", "sleep 300 & exit 3")
	r.begin()
	if got := r.finish(); got.Code != 3 {
		t.Errorf("result %+v, want 3", got)
	}
	r.has("sleep 300")
	eventually(t, "the lock", r.lockable)
	r.has("sleep 300")
}

func TestDaemonIsLeftAloneAtANormalEnd(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", "setsid sleep 301 & sleep 0.3; exit 3")
	r.begin()
	if got := r.finish(); got.Code != 3 {
		t.Errorf("result %+v, want 3", got)
	}
	eventually(t, "the lock", r.lockable)
	r.has("sleep 301")
}

func TestDaemonIsKilledAtAStop(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-stop-after 500ms -grace 200ms", "sh", "-c", `setsid sh -c 'trap "" TERM; sleep 302; sleep 303' & sleep 300`)
	r.begin()
	if got := r.finish(); got.Cause != Stopped {
		t.Errorf("result %+v, want Stopped", got)
	}
	if left := r.left(); len(left) > 0 {
		t.Errorf("left: %v", names(left))
	}
}

func TestTermReachesOtherSessions(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", "setsid -w sleep 301; :")
	r.begin()
	r.has("sleep 301")
	_ = r.Process.Signal(unix.SIGTERM)
	r.finish()
	if left := r.left(); len(left) > 0 {
		t.Errorf("left: %v", names(left))
	}
}

func TestTermReachesSurvivors(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", "sleep 300 & exit 3")
	r.begin()
	r.awaitEvent(WaitingForBackground)
	_ = r.Process.Signal(unix.SIGTERM)
	if got := r.finish(); got.Code != 3 || got.Cause != Ended {
		t.Errorf("result %+v, want 3", got)
	}
}

// Ctrl-C while dlock waits for background processes leaves daemons alone.
func TestInterruptAfterTheEndSparesDaemons(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", "setsid sleep 301 & sleep 300 & sleep 0.3")
	r.begin()
	r.awaitEvent(WaitingForBackground)
	_ = r.Process.Signal(unix.SIGINT)
	r.finish()
	if left := names(r.left()); len(left) != 1 || left[0].Command != "sleep 301" {
		t.Errorf("left: %v, want only sleep 301", left)
	}
}

// A process that a script started before `exec dlock` does not belong to the command.
func TestStrangeChildrenAreLeftAlone(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-stop-after 5s", "sh", "-c", "sleep 300")
	r.Args = append([]string{"sh", "-c", `sleep 304 & exec "$@"`, "sh", r.Path}, r.Args[1:]...)
	r.Path = lookPath(t, "sh")
	r.begin()
	r.has("sleep 300")
	if got := r.finish(); got.Cause != Stopped {
		t.Errorf("result %+v, want Stopped", got)
	}
	var earlierChildren int
	for _, p := range names(r.living()) {
		if p.Command == "sleep 304" {
			earlierChildren++
		}
	}
	if earlierChildren != 1 {
		t.Errorf("the stranger was killed; alive: %v", names(r.living()))
	}
}

// A nested run may use our lock in any process group, and may be another version of dlock.
func TestNestedRunThatLeftTheGroupIsWaitedFor(t *testing.T) {
	t.Parallel()
	self, _ := os.Executable()
	for _, program := range []string{self, readableProgram(t)} {
		r := newRun(t, "", "sh", "-c", `setsid "$RUN" mini sh -c 'touch up; sleep 300' & until [ -e up ]; do sleep 0.05; done; exit 3`)
		r.Dir = r.workDir
		r.Env = append(r.Env, "RUN="+program)
		r.begin()
		r.waitsForBackground()
	}
}

// After the command has ended, an interrupt stops its background processes.
func TestInterruptEndsTheWaitForSurvivors(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", "sleep 300 & exit 3")
	r.begin()
	r.awaitEvent(WaitingForBackground)
	_ = r.Process.Signal(unix.SIGINT)
	if got := r.finish(); got.Code != 3 || got.Cause != Ended {
		t.Errorf("result %+v, want 3", got)
	}
	r.gone()
}

// withoutProc runs a command where /proc is an empty directory.
var withoutProc = []string{"unshare", "--user", "--map-root-user", "--mount", "sh", "-c", `mount -t tmpfs none /proc && exec "$@"`, "sh"}

// otherNamespace runs a command where /proc shows another process namespace, so that its
// numbers mean nothing.
var otherNamespace = []string{"unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child"}

// Without a list of processes, dlock waits for the command's group, and kills all of it.
func TestWithoutListOfProcesses(t *testing.T) {
	t.Parallel()
	integration.NeedsNamespaces(t)
	unshare := lookPath(t, "unshare")
	for what, c := range map[string]struct {
		flags, script string
		code          int
	}{
		"max-run":   {"-max-run 2s -grace 100ms", "trap '' TERM; sleep 300", 137},
		"survivors": {"", "sleep 0.5 & exit 3", 3},
	} {
		for _, wrapper := range [][]string{otherNamespace, withoutProc} {
			t.Run(what, func(t *testing.T) {
				if slices.Equal(wrapper, withoutProc) {
					needsLinux(t, "the path of its program without /proc")
				}
				r := newRun(t, c.flags, "sh", "-c", c.script)
				r.Args = append(append(slices.Clone(wrapper), r.Path), r.Args[1:]...)
				r.Path = unshare
				r.launch()
				if got := r.finish(); got.Code != c.code {
					t.Errorf("result %+v, want %d", got, c.code)
				}
			})
		}
	}
}

// In the foreground the command has no group of its own.
func TestForegroundWithoutProc(t *testing.T) {
	t.Parallel()
	needsLinux(t, "the path of its program without /proc")
	integration.NeedsNamespaces(t)
	term := newTerminal(t)
	term.typed(`unshare --user --map-root-user --mount sh -c 'mount -t tmpfs none /proc && exec "$@"' sh ` +
		`"$RUN" mini -log "$LOG" -max-run 2s -grace 100ms sh -c 'trap "" TERM; exec sleep 300'; echo co""de=$?` + "\n")
	term.await("code=137")
}

func TestLateDaemonEndsTheRun(t *testing.T) {
	t.Parallel()
	integration.Needs(t, "setsid")
	r := newRun(t, "", "sh", "-c", "(sleep 0.1; exec setsid sleep 301) &")
	r.begin()
	r.finish()
	r.has("sleep 301")
}

func TestLateDaemonIsNoticedSoon(t *testing.T) {
	t.Parallel()
	if pause := backgroundPause(100 * time.Millisecond); pause > 50*time.Millisecond {
		t.Errorf("100 ms after the command's end, the pause is %v", pause)
	}
	if pause := backgroundPause(time.Hour); pause > time.Second {
		t.Errorf("an hour after the command's end, the pause is %v", pause)
	}
	ended := child{exited: true, exitedAt: boottime.Now()}
	if running := new(child); ended.pause() >= running.pause() {
		t.Errorf("the pause is still %v after the command's end", ended.pause())
	}
}
