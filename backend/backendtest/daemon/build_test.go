package daemon

import (
	"os/exec"
	"testing"
)

func TestBuildIgnoresTheVariablesOfTests(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "of-the-test")
	const check = `[ "$HTTPS_PROXY" != of-the-test ] && [ "$GOBIN" = /somewhere ]`
	if err := run(exec.Command("sh", "-c", check), "GOBIN=/somewhere"); err != nil {
		t.Errorf("%s: %v", check, err)
	}
}
