package torture

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// Build builds "dlock" or a program of the harness, and returns its path.
//
// Deprecated: call [Main] from TestMain, and use [Program].
func Build(t testing.TB, program string) string {
	t.Helper()
	path, source := filepath.Join(t.TempDir(), program), "github.com/dlock/dlock"
	if program != "dlock" {
		source += "/backend/backendtest/torture/" + program
	}
	if out, err := exec.Command("go", "build", "-o", path, source).CombinedOutput(); err != nil {
		t.Fatalf("building %s: %v\n%s", program, err, out)
	}
	return path
}
