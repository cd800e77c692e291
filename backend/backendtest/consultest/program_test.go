package consultest

import (
	"os/exec"
	"strings"
	"testing"
)

// TestProgram installs or builds Consul. The make targets run it first, so that no test runs beside the compiler.
func TestProgram(t *testing.T) {
	out, err := exec.Command(Program(t), "version").CombinedOutput()
	if err != nil || !strings.HasPrefix(string(out), "Consul v") {
		t.Errorf("%v\n%s", err, out)
	}
}
