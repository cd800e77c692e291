//go:build full

package testscripts

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// TestActionBuildsDlock runs the action without dlock in PATH, in a job whose settings for Go would break the build.
func TestActionBuildsDlock(t *testing.T) {
	t.Parallel()
	goProgram, err := exec.LookPath("go")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	paste(t, dir, dir, `node=$(command -v node) source=`+sourceDir(t)+`
		mkdir tools; ln -s '`+goProgram+`' tools/go
		export RUNNER_TEMP=$PWD GITHUB_STATE=state GITHUB_OUTPUT=output GITHUB_ENV=env GITHUB_PATH=path
		PATH=$PWD/tools RUNNER_TOOL_CACHE=$PWD GOOS=windows GOFLAGS=-mod=vendor INPUT_NAME=built "$node" "$source/action/main.js"
		"$(cat path)/dlock" inspect --quiet built
		env $(sed s/^/STATE_/ state) "$node" "$source/action/post.js"
		dlock run --no-wait built -- true`)
}

// sourceDir returns the top directory of the clone, quoted for the shell.
func sourceDir(t *testing.T) string {
	dir, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	return "'" + dir + "'"
}
