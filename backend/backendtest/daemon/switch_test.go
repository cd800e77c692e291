package daemon_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/backendtest/daemon"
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

const testOfOtherModule = `package other

import (
	"os"
	"testing"

	"github.com/dlock/dlock/backend/backendtest/daemon"
)

func TestFind(t *testing.T) { daemon.Find(t, "no-such-server", "its installer") }

func TestSettings(t *testing.T) { t.Log("the namespace is", os.Getenv("DLOCK_NAMESPACE")) }
`

func TestOtherModulesNeedNoSwitch(t *testing.T) {
	source, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	goMod, err := os.ReadFile(filepath.Join(source, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	// With dlock's own requirements, the go command has nothing to download.
	const dlock = "github.com/dlock/dlock"
	otherMod := strings.Replace(string(goMod), dlock, "example.com/other", 1) +
		"require " + dlock + " v0.0.0\nreplace " + dlock + " => " + strconv.Quote(source) + "\n"
	dir := t.TempDir()
	for name, text := range map[string]string{"go.mod": otherMod, "other_test.go": testOfOtherModule} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := exec.Command("go", "test", "-C", dir, "-vet=off", "-v")
	c.Env = append(os.Environ(), "DLOCK_INTEGRATION=", "GOPROXY=off", "GOWORK=off", "DLOCK_NAMESPACE=shop", "TEST_IS_ISOLATED=")
	out, err := c.CombinedOutput()
	if !strings.Contains(string(out), "the namespace is shop") {
		t.Errorf("the other module's variable was cleared: %q", out)
	}
	if err == nil || !strings.Contains(string(out), "to install it: its installer") {
		t.Errorf("the missing server did not fail the test: %v: %q", err, out)
	}
}
