package testscripts

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"
)

// TestAction runs the tests of the GitHub Action, in which simulated CI jobs compete for a lock.
func TestAction(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"action.yml", "action/main.js", "action/post.js", "action/runner.js", "action/action.test.js"} {
		read(t, "../"+file) // so go test notices a change
	}
	together(t, map[string]place{"file": directory, "redis": redisDatabase(t)}, func(t *testing.T, url place) {
		c := exec.Command("node", "../action/action.test.js")
		c.Env = append(os.Environ(), "DLOCK_BACKEND="+url(t.TempDir(), 1))
		if out, err := c.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
}

// TestCIRecipes runs each step of docs/ci.md that waits for a lock. A runner cancels a step by a signal to its shell.
func TestCIRecipes(t *testing.T) {
	t.Parallel()
	steps := regexp.MustCompile(`(exec )?dlock run --wait [^'\n]*`).FindAllString(read(t, "../docs/ci.md"), -1)
	if len(steps) == 0 {
		t.Fatal("no recipe found")
	}
	for _, step := range slices.Compact(steps) {
		dir := t.TempDir()
		err := errors.Join(os.WriteFile(dir+"/step", []byte(step+"\n"), 0o644),
			os.WriteFile(dir+"/deploy", []byte("#!/bin/sh\necho started >>log; exec sleep 60\n"), 0o755))
		if err != nil {
			t.Fatal(err)
		}
		out, err := shell(dir, dir, `export CI=true
			await() { timeout 60 sh -c "until grep -qs $1 $2; do sleep 0.05; done"; }
			bash -e step >/dev/null & holder=$!; await started log
			bash -e step >said 2>&1 & await waiting said
			kill $!; wait $!; echo cancelled $?
			dlock inspect deploy-production | grep ^waiter
			dlock release --force --yes deploy-production >&2; wait $holder; echo lost $?
			dlock run deploy-production -- cat log`).Output()
		if want := "cancelled 143\nlost 76\nstarted\n"; err != nil || string(out) != want {
			t.Errorf("%s: %v\ngot  %q\nwant %q", step, err, out, want)
		}
	}
}
