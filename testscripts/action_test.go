//go:build testall

package testscripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestAction runs the tests of the GitHub Action, in which simulated CI jobs compete for a lock.
func TestAction(t *testing.T) {
	t.Parallel()
	scripts, _ := filepath.Glob("../action/*.js")
	for _, file := range append(scripts, "../action.yml", "../docs/ci.md") {
		read(t, file) // so go test notices a change
	}
	places := map[string]place{"redis": redisDatabase(t)}
	if long {
		places["file"] = directory
	}
	together(t, places, func(t *testing.T, url place) {
		c := exec.Command("node", "../action/action.test.js")
		if dir := filepath.Dir(machineFile); exists(dir) { // it may name a real server
			c = withEmptyDir(t, dir, c.Args...)
		}
		c.Env = append(os.Environ(), "DLOCK_BACKEND="+url(t.TempDir(), 1))
		if out, err := c.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
}
