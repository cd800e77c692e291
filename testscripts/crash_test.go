package testscripts

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
)

// crashHost kills a process with all its descendants, as the crash of a host does. If only dlock were killed, its guard
// would free the lock.
func crashHost(root *os.Process) error {
	if err := root.Signal(syscall.SIGSTOP); err != nil { // dlock would replace its guard
		return err
	}
	defer func() { _ = root.Kill() }() // a failure must not leave it suspended
	if !backendtest.Poll(patience, func() bool { p, err := proc.Get(root.Pid); return err != nil || p.Stopped || p.Zombie }) {
		return fmt.Errorf("process %d does not stop", root.Pid)
	}
	gone := backendtest.Poll(patience, func() bool {
		family, _ := proc.Family(root.Pid)
		gone := true
		for _, p := range proc.Descendants(family, root.Pid, nil) {
			_ = syscall.Kill(p.PID, syscall.SIGKILL)
			gone = gone && p.Zombie
		}
		return gone
	})
	if !gone {
		return fmt.Errorf("the descendants of process %d do not end", root.Pid)
	}
	return root.Kill()
}

func crash(t *testing.T, c *exec.Cmd) {
	t.Helper()
	if err := crashHost(c.Process); err != nil {
		t.Fatal(err)
	}
}

// cmdCrash calls crashHost for a command that was started.
func cmdCrash(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: crash NAME")
	}
	ts.Check(crashHost(started(ts, args[0]).Process))
}
