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
	for _, page := range pages(t) {
		for _, block := range fenced.FindAllStringSubmatch(read(t, page), -1) {
			if !strings.Contains(block[2], "runs-on:") && !strings.Contains(block[2], "uses:") {
				continue
			}
			local := strings.ReplaceAll(block[2], "your-org/dlock@REF", "./.dlock") // actionlint reads only a local action
			for _, workflow := range []string{block[2], local} {
				if out, err := lint(workflow); err != nil {
					t.Errorf("%s: %v\n%s", page, err, out)
				}
			}
			out, _ := lint(strings.ReplaceAll(local, "wait:", "mistyped:"))
			noticed = noticed || strings.Contains(string(out), "mistyped")
		}
	}
	if !noticed {
		t.Error("actionlint accepts an input that the action lacks, so it has not read the action")
	}
}
