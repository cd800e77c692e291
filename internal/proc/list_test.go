//go:build linux || darwin

package proc

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestListShowsThisProcess(t *testing.T) {
	list, err := List()
	if err != nil {
		t.Fatal(err)
	}
	self, err := Get(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(list, func(p Process) bool { return p.PID == self.PID && p.Start == self.Start }) {
		t.Errorf("List lacks %+v", self)
	}
	if self.PPID != os.Getppid() {
		t.Errorf("PPID = %d, want %d", self.PPID, os.Getppid())
	}
}

// On a Mac, this test covers all of proc_darwin.go.
func TestLifeOfAProcess(t *testing.T) {
	const script = `trap '' HUP; (read line <&3; true) & echo $!; wait`
	before := Now()
	shell := exec.Command("sh", "-c", script)
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	r, w, err1 := os.Pipe()
	shell.ExtraFiles = []*os.File{r}
	out, err2 := shell.StdoutPipe()
	if err := errors.Join(err1, err2, shell.Start()); err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	defer shell.Process.Kill()
	var child int
	if _, err := fmt.Fscan(out, &child); err != nil {
		t.Fatal(err)
	}
	pid := shell.Process.Pid
	p, _ := Get(pid)
	if p.PPID != os.Getpid() || p.PGID != pid || p.Session != pid || p.Start < before || p.Start > Now() {
		t.Errorf("process %d, which started after %d, is %+v", pid, before, p)
	}
	if subshell, _ := Get(child); !subshell.Forked() || p.Forked() {
		t.Error("only the subshell must count as forked")
	}
	if !p.Ignores(syscall.SIGHUP) || p.Ignores(syscall.SIGTERM) {
		t.Error("the shell must ignore SIGHUP, and not SIGTERM")
	}
	if got := ChildLookup()(pid); !slices.Equal(got, []int{child}) {
		t.Errorf("children %v, want %d", got, child)
	}
	if !strings.HasSuffix(Command(pid), "sh -c "+script) || Executable(pid) == "" || !strings.HasSuffix(ShortName(pid), "sh") {
		t.Errorf("command %q, program %q, name %q", Command(pid), Executable(pid), ShortName(pid))
	}
	signalAndAwait(t, pid, syscall.SIGSTOP, func(p Process) bool { return p.Stopped })
	signalAndAwait(t, pid, syscall.SIGKILL, func(p Process) bool { return p.Zombie })
	_ = shell.Wait()
	if _, err := Get(pid); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Get after the end: %v", err)
	}
}

func signalAndAwait(t *testing.T, pid int, sig syscall.Signal, reached func(Process) bool) {
	t.Helper()
	_ = syscall.Kill(pid, sig)
	for limit := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
		p, err := Get(pid)
		if reached(p) {
			return
		}
		if time.Now().After(limit) {
			t.Fatalf("after signal %d: %+v, %v", sig, p, err)
		}
	}
}
