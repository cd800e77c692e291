package testscripts

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// awaitGuard waits until a dlock has begun to start its guard, right before its command, or
// until it has ended, and at times not so long.
func awaitGuard(pid int) {
	end := time.Now().Add(time.Second)
	if rand.N(4) == 0 {
		end = time.Now().Add(rand.N(15 * time.Millisecond))
	}
	for ; time.Now().Before(end); time.Sleep(100 * time.Microsecond) {
		lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
		for _, list := range lists {
			if children, err := os.ReadFile(list); err != nil || len(children) > 0 {
				return
			}
		}
	}
}

// TestSignalWhileStarting ends a dlock at any moment of its start: once it is gone, nobody has
// the lock.
func TestSignalWhileStarting(t *testing.T) {
	t.Parallel()
	tries := repetitions(40, 2000)
	dir := t.TempDir()
	for range tries {
		c := dlock(dir, "file://"+dir, "run", "j", "--", "sleep", "300")
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		awaitGuard(c.Process.Pid)
		_ = c.Process.Signal(syscall.SIGTERM)
		_ = c.Wait()
		lock, err := os.Open(filepath.Join(dir, "j.lock"))
		if os.IsNotExist(err) {
			continue // it had not come that far
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
			t.Error("somebody has the lock")
		}
		lock.Close()
	}
}

// heavy are functions that no dlock may contain, since every start of it would pay for
// what they bring along.
var heavy = []string{
	"text/template.(*Template).Execute", // finds methods by name, so that the linker keeps all of all types
}

func TestProgramIsLean(t *testing.T) {
	program, err := os.ReadFile(filepath.Join(binDir, "dlock"))
	if err != nil {
		t.Fatal(err)
	}
	for _, function := range heavy {
		if bytes.Contains(program, []byte(function)) {
			t.Errorf("the program contains %s", function)
		}
	}
	if known := "github.com/dlock/dlock/cmd.Main"; !bytes.Contains(program, []byte(known)) {
		t.Errorf("the program does not tell the names of its functions: there is no %s", known)
	}
}
