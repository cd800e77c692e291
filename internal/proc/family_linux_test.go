//go:build !portable

package proc

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"testing"
)

// startShell starts a shell in a new process group, and returns it and its child.
func startShell(t *testing.T) (shell, child int) {
	t.Helper()
	c := exec.Command("sh", "-c", "sleep 300 & echo $!; wait")
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL), c.Wait() })
	if _, err := fmt.Fscan(out, &child); err != nil {
		t.Fatal(err)
	}
	return c.Process.Pid, child
}

// The kernel lists children by the thread that started them.
func TestFamilyFindsChildrenOfAllThreads(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	first, firstChild := startShell(t)
	t.Run("another thread", func(t *testing.T) {
		second, secondChild := startShell(t)
		list, err := Family(os.Getpid())
		var got []int
		for _, p := range Descendants(list, os.Getpid(), nil) {
			got = append(got, p.PID)
		}
		if want := []int{first, firstChild, second, secondChild}; err != nil || !sameNumbers(got, want) {
			t.Errorf("descendants %v, %v; want %v", got, err, want)
		}
	})
}

func TestInGroup(t *testing.T) {
	shell, child := startShell(t)
	if got, want := InGroup(shell), []int{shell, child}; !sameNumbers(got, want) {
		t.Errorf("InGroup = %v, want %v", got, want)
	}
	if got := InGroup(0); got != nil {
		t.Errorf("InGroup(0) = %v", got)
	}
}

func sameNumbers(a, b []int) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// In gVisor's list of children, each child appears with all its threads.
func TestThreadsAreNotChildren(t *testing.T) {
	threads, err := numbersIn("/proc/self/task")
	if err != nil || len(threads) < 2 {
		t.Fatalf("threads %v, %v; want several", threads, err)
	}
	shell, _ := startShell(t)
	const ended = 1 << 22 // above each PID
	var list []byte
	for _, id := range append(threads, shell, ended) {
		list = fmt.Appendf(list, "%d ", id)
	}
	if got, want := parseChildren(string(list)), []int{os.Getpid(), shell, ended}; !slices.Equal(got, want) {
		t.Errorf("the list %q has the children %v; want %v", list, got, want)
	}
}
