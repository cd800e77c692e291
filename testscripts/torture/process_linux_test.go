package torture

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
)

const playsHarness = "TEST_PLAYS_HARNESS"

func init() {
	if os.Getenv(playsHarness) == "" {
		return
	}
	r := run{holds: map[string]*hold{}}
	fmt.Println(r.startProcess(0, []string{shell, "-c", "exec sleep 300"}, &Choice{}).Process.Pid)
	os.Exit(0)
}

// Ctrl-C doesn't reach a contender's process group, and a waiter would keep calling the test's dead server.
func TestContendersEndWithTheHarness(t *testing.T) {
	harness := exec.Command(os.Args[0])
	harness.Env = append(os.Environ(), playsHarness+"=1")
	out, err := harness.Output()
	var pid int
	if _, _ = fmt.Sscan(string(out), &pid); pid == 0 {
		t.Fatalf("the harness says %q: %v", out, err)
	}
	backendtest.Eventually(t, "the contender has ended", func() bool {
		p, err := proc.Get(pid)
		return err != nil || p.Zombie
	})
}
