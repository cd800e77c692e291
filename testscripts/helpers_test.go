package testscripts

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// wantExit runs a command that must exit with that code, and returns what it said: its
// output, and where that is empty its errors.
func wantExit(t *testing.T, c *exec.Cmd, code int) string {
	t.Helper()
	var out, said strings.Builder
	c.Stdout, c.Stderr = &out, &said
	if err := c.Run(); exitCode(err) != code {
		t.Errorf("%v: %v, want exit code %d\n%s%s", c.Args, err, code, &out, &said)
	}
	if out.Len() > 0 {
		return out.String()
	}
	return said.String()
}

// exitCode is the code of a command that ended so; -1 if it did not even run.
func exitCode(err error) int {
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return exit.ExitCode()
	}
	if err != nil {
		return -1
	}
	return 0
}
