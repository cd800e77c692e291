package daemon_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/daemon"
)

func TestMissingServerFailsOnlyIntegrationTests(t *testing.T) {
	if os.Getenv("FIND_MISSING_SERVER") != "" {
		daemon.Find(t, "no-such-server", "its installer")
		return
	}
	for value, want := range map[string]string{"": "--- SKIP", "0": "--- SKIP", "1": "--- FAIL"} {
		c := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		c.Env = append(os.Environ(), "FIND_MISSING_SERVER=1", "DLOCK_INTEGRATION="+value)
		if out, _ := c.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("DLOCK_INTEGRATION=%s: no %q in %q", value, want, out)
		}
	}
}

func TestOnlyAGapExcusesAMissingServer(t *testing.T) {
	for gap, want := range map[string]string{"no-such-server": "--- SKIP", "another-server": "--- FAIL"} {
		c := exec.Command(os.Args[0], "-test.v", "-test.run=^TestMissingServerFailsOnlyIntegrationTests$")
		c.Env = append(os.Environ(), "FIND_MISSING_SERVER=1", "DLOCK_INTEGRATION=1", `DLOCK_TEST_GAPS=[{"Programs":["`+gap+`"]}]`)
		if out, _ := c.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("without %s: no %q in %q", gap, want, out)
		}
	}
}
