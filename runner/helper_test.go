//go:build linux

package runner

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
)

// run is a miniature run under test.
type run struct {
	*exec.Cmd
	t         *testing.T
	tag, mark string
	workDir   string
	keep, log string
	waited    chan struct{}
}

var serial atomic.Int64

// newRun prepares a run of command, with flags for mini. At the end of the test it kills
// everything that is left.
func newRun(t *testing.T, flags string, command ...string) *run {
	t.Helper()
	id := fmt.Sprintf("%d-%d-%d", os.Getpid(), serial.Add(1), boottime.Now())
	r := &run{t: t, tag: "RUNNER_TEST=" + id, mark: "mark-" + id, waited: make(chan struct{})}
	r.workDir = t.TempDir()
	r.keep, r.log = filepath.Join(r.workDir, "keep"), filepath.Join(r.workDir, "log")
	for _, path := range []string{r.keep, r.log} {
		if err := os.WriteFile(path, nil, 0o666); err != nil {
			t.Fatal(err)
		}
		_ = os.Chmod(path, 0o666)
	}
	args := append([]string{"mini", "-log", r.log, "-mark", r.mark, "-keep", r.keep}, strings.Fields(flags)...)
	r.Cmd = exec.Command("/proc/self/exe", append(append(args, "--"), command...)...)
	r.Cmd.Path, _ = os.Executable()
	r.Args[0] = r.Path
	r.Env = append(os.Environ(), r.tag)
	r.Stderr = os.Stderr
	// If the tests run in a terminal, the run must not be in the foreground. If they crash, it must not stay suspended.
	r.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: unix.SIGKILL}
	t.Cleanup(func() {
		eventually(t, "the end of all processes of the test", func() bool {
			left := r.everything()
			signalAll(unix.SIGKILL, left...)
			return len(left) == 0
		})
	})
	return r
}

// everything returns all living processes that a test has started through the run, including runs and guard processes.
func (r *run) everything() (found []proc.Process) {
	list, _ := proc.List()
	for _, p := range list {
		if carries(p, r.tag) || (isGuard(p) && slices.Contains(slices.Collect(maps.Values(descriptors(p.PID))), r.keep)) {
			found = append(append(found, p), proc.Descendants(list, p.PID, nil)...)
		}
	}
	return slices.DeleteFunc(found, func(p proc.Process) bool { return p.Zombie })
}

// begin starts it and returns the command's pid.
func (r *run) begin() int {
	r.t.Helper()
	r.launch()
	return r.await("the command's start", func(rec record) bool { return rec.PID != 0 }).PID
}

func (r *run) launch() {
	r.t.Helper()
	if err := r.Cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	go func() {
		_ = r.Cmd.Wait()
		close(r.waited)
	}()
}

// finish waits for the end of the run and returns its result.
func (r *run) finish() Result {
	r.t.Helper()
	r.ended()
	for _, rec := range r.records() {
		if rec.Result != nil {
			return *rec.Result
		}
	}
	r.t.Fatalf("no result: %+v", r.records())
	return Result{}
}

// ended waits for the end of the run's own process.
func (r *run) ended() {
	r.t.Helper()
	select {
	case <-r.waited:
	case <-time.After(patience):
		r.t.Fatalf("the run does not end; alive: %v", names(r.living()))
	}
}

func (r *run) records() []record {
	data, _ := os.ReadFile(r.log)
	var list []record
	for line := range strings.Lines(string(data)) {
		var rec record
		if json.Unmarshal([]byte(line), &rec) == nil {
			list = append(list, rec)
		}
	}
	return list
}

func (r *run) await(what string, is func(record) bool) record {
	r.t.Helper()
	var found record
	eventually(r.t, what, func() bool {
		for _, rec := range r.records() {
			if is(rec) {
				found = rec
				return true
			}
		}
		return false
	})
	return found
}

func (r *run) awaitEvent(kind EventKind) record {
	r.t.Helper()
	return r.await(fmt.Sprintf("event %d", kind), func(rec record) bool { return rec.Event != nil && rec.Event.Kind == kind })
}

// living returns the living processes that the test has started, without runs and guard processes.
func (r *run) living() []proc.Process { return carriers(r.tag) }

// left returns the living processes of the command.
func (r *run) left() []proc.Process { return carriers(r.mark) }

func carriers(mark string) []proc.Process {
	list, _ := proc.List()
	var found []proc.Process
	for _, p := range list {
		if !p.Zombie && carries(p, mark) && !strings.Contains(proc.Command(p.PID), " mini ") {
			found = append(found, p)
		}
	}
	return found
}

// lockable reports whether another process can get the lock.
func (r *run) lockable() bool {
	f, err := os.OpenFile(r.keep, os.O_RDWR, 0)
	if err != nil {
		r.t.Fatal(err)
	}
	defer f.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil
}

// unique returns a sleep command with a command line that no other test uses.
func unique(sleep string) string {
	return fmt.Sprintf("%s.%d%05d", sleep, os.Getpid(), serial.Add(1))
}

// running reports whether a process with this command line lives.
func running(command string) bool { return len(find(command)) > 0 }

func find(command string) []proc.Process {
	list, _ := proc.List()
	return slices.DeleteFunc(list, func(p proc.Process) bool { return p.Zombie || proc.Command(p.PID) != command })
}

// names returns the processes with their whole command lines.
func names(list []proc.Process) []Named {
	var names []Named
	for _, p := range list {
		names = append(names, Named{PID: p.PID, Command: proc.Command(p.PID)})
	}
	return names
}

// patience is how long a test waits for a condition before it fails.
const patience = 20 * time.Second

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	if !backendtest.Poll(patience, is) {
		t.Fatalf("gave up waiting for %s", what)
	}
}

// has waits until processes with these command lines live.
func (r *run) has(commands ...string) {
	r.t.Helper()
	eventually(r.t, strings.Join(commands, ", "), func() bool {
		count := map[string]int{}
		for _, p := range r.left() {
			count[proc.Command(p.PID)]++
		}
		for _, c := range commands {
			if count[c]--; count[c] < 0 {
				return false
			}
		}
		return true
	})
}

func (r *run) gone() {
	r.t.Helper()
	eventually(r.t, "the end of what the command left", func() bool { return len(r.left()) == 0 })
}

// says waits until the command has printed a word to its output.
func (r *run) says(path, word string) {
	r.t.Helper()
	eventually(r.t, word, func() bool {
		data, _ := os.ReadFile(path)
		return strings.Contains(string(data), word)
	})
}

// output redirects the command's standard output to a file.
func (r *run) output() string {
	path := filepath.Join(r.workDir, "out")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o666)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { f.Close() })
	r.Stdout = f
	return path
}

// printed returns the content of the file from output.
func (r *run) printed(path string) string {
	r.t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		r.t.Fatal(err)
	}
	return string(data)
}

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) }

// needsLinux skips a test under the build tag portable.
func needsLinux(t *testing.T, what string) {
	t.Helper()
	if !proc.Subreapers {
		t.Skip("only the code for Linux has " + what)
	}
}

// becomeTracer keeps the test on one thread, as ptrace(2) demands. That thread must outlive the test, or the runs that
// other tests have started from it would get their Pdeathsig.
func becomeTracer(t *testing.T) {
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
}

// suspend stops the run's own process.
func (r *run) suspend() {
	r.t.Helper()
	suspend(r.t, r.Process.Pid)
}

// suspend returns when a process has stopped. SIGSTOP only takes effect when each thread next gets a CPU, and until then the
// process can react to what the test does next.
func suspend(t *testing.T, pid int) {
	t.Helper()
	_ = unix.Kill(pid, unix.SIGSTOP)
	runs := func(id int) bool {
		p, _ := proc.Get(id)
		return !p.Stopped
	}
	eventually(t, "the process to stop", func() bool {
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // only Linux lists them
		return !runs(pid) && !slices.ContainsFunc(threads, func(thread os.DirEntry) bool {
			id, _ := strconv.Atoi(thread.Name())
			return runs(id)
		})
	})
}

// writeProgram writes a file to execute. A child that another test starts meanwhile would have it open for a moment, and
// execve(2) would fail with ETXTBSY.
func writeProgram(t *testing.T, path string, content []byte, mode os.FileMode) {
	t.Helper()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, content, mode); err != nil {
		t.Fatal(err)
	}
}

func TestNoProcessOutlivesItsTest(t *testing.T) {
	t.Parallel()
	var started []proc.Process
	t.Run("a suspended run and a suspended guard", func(t *testing.T) {
		r := newRun(t, "", "sleep", "300")
		command, _ := proc.Get(r.begin())
		own, _ := proc.Get(r.Process.Pid)
		started = []proc.Process{own, r.awaitGuard(0), command}
		signalAll(unix.SIGSTOP, started...)
	})
	if left := slices.DeleteFunc(started, func(p proc.Process) bool { return !lives(p) }); len(left) > 0 {
		t.Errorf("left: %v", names(left))
		signalAll(unix.SIGKILL, left...)
	}
}
