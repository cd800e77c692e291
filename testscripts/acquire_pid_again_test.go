package testscripts

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/engine/keeper"
	"github.com/dlock/dlock/testkit/backendtest"
)

func TestNoWaitDoesNotWaitForTheSubshellOfAnEndedScript(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const script = `(dlock acquire --pid $$ j >token; touch held; while [ -e held ]; do sleep 0.05; done) >/dev/null 2>&1 &
		until [ -e held ]; do sleep 0.05; done`
	if err := shell(dir, dir, script).Run(); err != nil {
		t.Fatal(err)
	}
	// dlock run sends this request too, but gives up too soon to tell a waiting keeper from a slow machine.
	ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
	defer cancel()
	keeper.Finish(ctx, strings.TrimSpace(read(t, filepath.Join(dir, "token"))))
	if ctx.Err() != nil {
		t.Error("the keeper delays its answer while the subshell runs")
	}
	if out, _ := shell(dir, dir, "dlock run -n j -- true").CombinedOutput(); !strings.Contains(string(out), "busy") {
		t.Errorf("got %q, want a busy lock", out)
	}
	if out, err := shell(dir, dir, "rm held; dlock run -w 1m j -- true").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
