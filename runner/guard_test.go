//go:build linux

package runner

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// guardOf returns the guard process of the run with this pid.
func guardOf(pid int) (proc.Process, bool) {
	list, _ := proc.List()
	for _, p := range list {
		if p.PPID == pid && !p.Zombie && isGuard(p) {
			return p, true
		}
	}
	return proc.Process{}, false
}

func (r *run) awaitGuard(not int) proc.Process {
	r.t.Helper()
	var guard proc.Process
	eventually(r.t, "a guard", func() bool {
		var ok bool
		guard, ok = guardOf(r.Process.Pid)
		return ok && guard.PID != not
	})
	return guard
}

func TestKilledGuardIsReplaced(t *testing.T) {
	t.Parallel()
	for range max(rounds()/5, 2) {
		r := newRun(t, "", "sh", "-c", "setsid sleep 301 & "+tree)
		r.begin()
		r.has(append([]string{"sleep 301"}, treeParts...)...)
		first := r.awaitGuard(0)
		_ = unix.Kill(first.PID, unix.SIGKILL)
		r.awaitGuard(first.PID)
		_ = r.Process.Kill()
		(&tally{t: t}).check(r, time.Now())
	}
}

func TestReplacedGuardKnowsTheDeadline(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-kill-in 2s -renew 100ms", "sh", "-c", tree)
	r.begin()
	r.has(treeParts...)
	first := r.awaitGuard(0)
	_ = unix.Kill(first.PID, unix.SIGKILL)
	r.awaitGuard(first.PID)
	_ = r.Process.Signal(unix.SIGSTOP)
	r.gone()
	_ = r.Process.Signal(unix.SIGCONT)
	r.finish()
}

func TestGuardKeepsTheDeadlineOfAStop(t *testing.T) {
	t.Parallel()
	stopped := 0
	for range rounds() {
		r := newRun(t, "-stop-after 10ms -stop-kill 300ms", "sh", "-c", "trap 'echo asked' TERM; while :; do sleep 0.01; done")
		path := r.output()
		r.begin()
		eventually(t, "the command is asked to end, or had no trap yet", func() bool {
			return countLines(t, path, "asked") > 0 || len(r.left()) == 0
		})
		if countLines(t, path, "asked") == 0 {
			continue
		}
		stopped++
		_ = r.Process.Signal(unix.SIGSTOP)
		r.gone()
		_ = r.Process.Signal(unix.SIGCONT)
		r.finish()
	}
	if stopped == 0 {
		t.Error("no command was ever asked")
	}
}

// On an overloaded machine, the guard process of root runs before all others.
func TestGuardRunsFirst(t *testing.T) {
	t.Parallel()
	needsLinux(t, "autogroups")
	niceness, _ := exec.Command("nice", "-n", "-39", "nice").Output() // a refusal shows in the output
	if os.Getuid() != 0 || filtered() || string(niceness) != "-20\n" {
		t.Skip("needs root with CAP_SYS_NICE, and no seccomp filter")
	}
	r := newRun(t, "", "sleep", "300")
	r.begin()
	guard := r.awaitGuard(0)
	eventually(t, "the highest priority", func() bool {
		own, _ := unix.Getpriority(unix.PRIO_PROCESS, guard.PID) // the system call returns 20 less the niceness
		session, err := os.ReadFile(procDir(guard.PID) + "/autogroup")
		return own == 40 && (err != nil || strings.HasSuffix(string(session), " nice -20\n"))
	})
	_ = r.Process.Signal(unix.SIGTERM)
	r.finish()
}

func TestStoppedGuardDoesNotHoldARunUp(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-kill-in 1s -renew 100us", "sh", "-c", tree)
	r.begin()
	r.has(treeParts...)
	guard := r.awaitGuard(0)
	suspend(t, guard.PID)
	next := r.awaitGuard(guard.PID) // once its pipe is full
	_ = r.Process.Kill()
	(&tally{t: t}).check(r, time.Now())
	if next.PID == guard.PID {
		t.Error("the stopped guard was not replaced")
	}
}

func TestGuardIgnoresSignalsAndHasNothingOfOurs(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sleep", "300")
	extra := extraFile(t)
	r.ExtraFiles = []*os.File{extra, extra, extra}
	r.begin()
	guard := r.awaitGuard(0)
	ignored := func() bool {
		status, _ := os.ReadFile(procDir(guard.PID) + "/status")
		return strings.Contains(string(status), "SigIgn:\tf") // most of them
	}
	eventually(t, "the guard to ignore signals", ignored)
	_ = unix.Kill(guard.PID, unix.SIGUSR1)
	_ = unix.Kill(guard.PID, unix.SIGHUP)
	// It may have a file of /proc open for a moment.
	eventually(t, "the guard to have nothing of ours", func() bool { return guardHasOnly(guard.PID, r.keep) })
	if env, _ := os.ReadFile(procDir(guard.PID) + "/environ"); string(env) != strings.Join(guardEnv(r.Process.Pid), "\x00")+"\x00" {
		t.Errorf("the guard has another environment than its own: %q", env)
	}
	if sid, _ := unix.Getsid(guard.PID); sid != guard.PID {
		t.Errorf("the guard is in session %d", sid)
	}
	_ = r.Process.Signal(unix.SIGTERM)
	r.finish()
	eventually(t, "the guard's end", func() bool { return !unchanged(guard) })
}

// guardHasOnly reports whether the guard process has only its connection, standard error and the file to keep
// open.
func guardHasOnly(pid int, keep string) bool {
	files := descriptors(pid)
	for fd, target := range files {
		switch {
		case len(fd) == 1 && fd <= "2" && strings.HasPrefix(target, "socket:"):
		case target == keep, target == descriptors(os.Getpid())["2"]:
		case strings.HasPrefix(target, "anon_inode:"), strings.HasPrefix(target, "/sys/"): // the Go runtime's own
		default:
			return false
		}
	}
	return len(files) >= 4
}

// descriptors returns the open files of a process.
func descriptors(pid int) map[string]string {
	files := map[string]string{}
	entries, _ := os.ReadDir(procDir(pid) + "/fd")
	for _, e := range entries {
		if target, err := os.Readlink(filepath.Join(procDir(pid), "fd", e.Name())); err == nil {
			files[e.Name()] = target
		}
	}
	return files
}

func extraFile(t *testing.T) *os.File {
	f, err := os.CreateTemp(t.TempDir(), "extra")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func TestCommandGetsOurParentsDescriptorsOnly(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-kill-in 1m", "sleep", "300")
	extra := extraFile(t)
	r.ExtraFiles = []*os.File{nil, nil, extra} // as 5
	pid := r.begin()
	r.has("sleep 300")
	leaked := ""
	defer func() {
		if t.Failed() {
			t.Logf("the command also has %s", leaked)
		}
	}()
	// While it starts, the command opens its libraries.
	eventually(t, "the command to have nothing but its parent's descriptors", func() bool {
		files := descriptors(pid)
		// The command may also inherit what this test process has open for its children.
		ours := descriptors(os.Getpid())
		for fd, target := range files {
			if fd > "2" && fd != "5" && ours[fd] != target {
				leaked = target + " as " + fd
				return false
			}
		}
		return files["5"] == extra.Name()
	})
	_ = r.Process.Signal(unix.SIGTERM)
	r.finish()
}

func TestAProcessWithTheGuardsNameIsNoGuard(t *testing.T) {
	t.Parallel()
	path, _ := exec.LookPath("sleep")
	r := newRun(t, "-stop-after 1ms -grace 1ms", "bash", "-c", "exec -a lock-guard "+path+" 300")
	r.begin()
	if got := r.finish(); got.Signal != unix.SIGTERM && got.Signal != unix.SIGKILL {
		t.Errorf("result %+v", got)
	}
}
