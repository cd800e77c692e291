package torture

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
)

const suspendsPID = "TEST_SUSPENDS_PID"

func init() {
	if pid, err := strconv.Atoi(os.Getenv(suspendsPID)); err == nil {
		suspend(time.Hour, pid)
		os.Exit(0)
	}
}

func TestSuspendedProcessesContinueWhenTheHarnessDies(t *testing.T) {
	start := func(cmd *exec.Cmd) int {
		if err := daemon.StartChild(cmd); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
		return cmd.Process.Pid
	}
	victim := start(exec.Command("sleep", "300"))
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), suspendsPID+"="+strconv.Itoa(victim))
	harness := start(cmd)
	backendtest.Eventually(t, "the victim is stopped", func() bool {
		p, err := proc.Get(victim)
		return err == nil && p.Stopped
	})

	// Like Ctrl-C, this reaches the harness's whole process group.
	if err := syscall.Kill(-harness, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	backendtest.Eventually(t, "the victim continues", func() bool {
		p, err := proc.Get(victim)
		return err == nil && !p.Stopped
	})
}
