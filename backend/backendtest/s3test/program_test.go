package s3test

import (
	"os/exec"
	"strings"
	"testing"
)

// TestProgram installs or builds the server. The make targets run it first, so that no test runs beside the compiler.
func TestProgram(t *testing.T) {
	program, ok := anyMinIO.Find(t)
	if !ok {
		program = Program(t)
	}
	out, err := exec.Command(program, "--help").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "COMMANDS:") {
		t.Errorf("%v\n%s", err, out)
	}
}
