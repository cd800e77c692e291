//go:build linux

package runner

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// watch starts a shell script, which begins its work when a run watches it. Nobody reaps the script before the test ends.
func watch(t *testing.T, flags, script string) (*run, *os.Process) {
	t.Helper()
	// The tests themselves may have been started with nohup or "&".
	c := exec.Command("env", "--default-signal", "sh", "-c", "echo; read watched; "+script)
	in, _ := c.StdinPipe()
	out, _ := c.StdoutPipe()
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	})
	_, _ = out.Read(make([]byte, 1))
	r := newRun(t, fmt.Sprint(flags, " -pid ", c.Process.Pid), "true")
	r.begin()
	in.Close()
	return r, c.Process
}

// continues checks that a run does not end.
func (r *run) continues() {
	r.t.Helper()
	select {
	case <-r.waited:
		r.t.Fatal("the run has ended")
	case <-time.After(200 * time.Millisecond): // a faulty run ends earlier
	}
}

var kernels = []string{"", "-old-kernel"}

func TestStepOfAKilledScriptIsWaitedFor(t *testing.T) {
	t.Parallel()
	needsLinux(t, "tags")
	for _, kernel := range kernels {
		for _, form := range []string{"%s", "env -i timeout 100 %s", "true | %s | cat"} {
			t.Run(kernel+" "+form, func(t *testing.T) {
				step, daemon := worker(t), worker(t)
				r, _ := watch(t, kernel, "setsid -f "+daemon+"; "+fmt.Sprintf(form, `sh -c "kill -9 $$; exec `+step+`"`)+"; :")
				eventually(t, step, func() bool { return running(step) && running(daemon) })
				r.continues()
				signalAll(unix.SIGKILL, find(step)...)
				if got := r.finish(); got.Cause != Ended || got.CodeUnknown == (got.Code == 137) || !running(daemon) {
					t.Errorf("result %+v; the daemon runs: %v", got, running(daemon))
				}
			})
		}
	}
}

func TestNothingIsWaitedForAfterANormalEnd(t *testing.T) {
	t.Parallel()
	needsLinux(t, "a script's exit code")
	for _, kernel := range kernels {
		for _, form := range []string{"%s &", "(%s &);", "true | %s &", "setsid -f %s;", "env --default-signal %s & sleep 0.1;"} {
			job := worker(t)
			r, _ := watch(t, kernel, fmt.Sprintf(form, job)+" exit 3")
			if got := r.finish(); kernel == "" && got.Code != 3 || got.Terminated {
				t.Errorf("%s %s: result %+v", kernel, form, got)
			}
			eventually(t, job, func() bool { return running(job) })
		}
	}
}

func TestStepOfAKilledScriptIsGuarded(t *testing.T) {
	t.Parallel()
	needsLinux(t, "tags")
	for _, sig := range []unix.Signal{unix.SIGKILL, unix.SIGSTOP} {
		step := worker(t)
		r, script := watch(t, "-kill-in 2s -renew 100ms", "env -i "+step+"; :")
		eventually(t, step, func() bool { return running(step) })
		_ = script.Kill()
		_ = r.Process.Signal(sig)
		eventually(t, "the end of the step", func() bool { return !running(step) })
		_ = r.Process.Kill()
	}
}

func TestMaxRunStopsAScriptAndItsOrphans(t *testing.T) {
	t.Parallel()
	needsLinux(t, "tags")
	job := worker(t)
	started := t.TempDir() + "/started" // a busy machine may not get to see the orphan while it lives
	r, _ := watch(t, "-max-run 5s -grace 100ms", "trap '' TERM; (env -i setsid sh -c ': >"+started+"; exec "+job+"' &); sleep 300")
	if got := r.finish(); got.Cause != MaxRun || running(job) {
		t.Errorf("result %+v; the orphan runs: %v", got, running(job))
	}
	if _, err := os.Stat(started); err != nil {
		t.Errorf("the orphan has not started: %v", err)
	}
	r.awaitEvent(Killed)
}
