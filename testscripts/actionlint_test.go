//go:build versions

package testscripts

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestActionlint checks the workflows of the manual, and through them the metadata of the action.
func TestActionlint(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.MkdirAll(dir+"/.git", 0o755), os.MkdirAll(dir+"/.github/workflows", 0o755),
		os.CopyFS(dir+"/.dlock/action", os.DirFS("../action")), os.WriteFile(dir+"/.dlock/action.yml", []byte(read(t, "../action.yml")), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	lint := func(workflow string) ([]byte, error) {
		if err := os.WriteFile(dir+"/.github/workflows/deploy.yml", []byte(workflow), 0o644); err != nil {
			t.Fatal(err)
		}
		c := exec.Command("actionlint")
		c.Dir = dir
		return c.CombinedOutput()
	}
	noticed := false
	for _, block := range fenced.FindAllStringSubmatch(read(t, "../docs/ci.md"), -1) {
		if workflow := block[2]; strings.HasPrefix(workflow, "on:") {
			if out, err := lint(workflow); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
			out, _ := lint(strings.ReplaceAll(workflow, "outputs.token", "outputs.mistyped"))
			noticed = noticed || strings.Contains(string(out), "mistyped")
		}
	}
	if !noticed {
		t.Error("actionlint accepts an output that the action lacks, so it has not read the action")
	}
}
