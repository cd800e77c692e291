package testscripts

import (
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
)

// startWorker leaves a worker that survives the signals of a canceled job. It keeps the file "working" locked, as does
// the script that starts it. It gives up when the test's directory is removed.
const startWorker = `exec 9>working >/dev/null 2>&1
dlock flock 9
(trap '' INT QUIT HUP; : >started; while [ -e started ]; do sleep 0.1; done) &
until [ -e started ]; do sleep 0.1; done
`

// nothingWorks fails while a process of startWorker is alive.
const nothingWorks = "dlock flock -n working true"

func buildRecipe(t *testing.T, dir string) string {
	return strings.TrimSpace(withServices(t, dir, blockBelow(t, "../docs/scripts.md", "Builds that leave helpers running")))
}

// cancelJob sends a signal to dlock once its job has created the file "started", and waits until dlock has exited.
func cancelJob(t *testing.T, dir, line string, sig syscall.Signal) {
	// A signal that the tests inherit as ignored would never reach the job, unless this process catches it.
	if signal.Ignored(sig) {
		signal.Notify(make(chan os.Signal, 1), sig)
	}
	c := shell(dir, dir, "ulimit -c 0; exec "+line)
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a CI job has no terminal
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if !backendtest.Poll(patience, func() bool { return exists(filepath.Join(dir, "started")) }) {
		t.Error("the job did not start")
	}
	if err := c.Process.Signal(sig); err != nil {
		t.Error(err)
	}
	if c.Wait() == nil {
		t.Error("the canceled job succeeded")
	}
}

var cancelSignals = map[string]syscall.Signal{"INT": syscall.SIGINT, "HUP": syscall.SIGHUP, "QUIT": syscall.SIGQUIT, "TERM": syscall.SIGTERM}

func TestRecipeStopsBuildHelpers(t *testing.T) {
	t.Parallel()
	dir := standInsThatRun(t, startWorker+"exit 3")
	wantExit(t, shell(dir, dir, buildRecipe(t, dir)), 3)
	paste(t, dir, dir, nothingWorks)
}

func TestRecipeStopsCanceledBuildAndItsWorkers(t *testing.T) {
	t.Parallel()
	together(t, cancelSignals, func(t *testing.T, sig syscall.Signal) {
		dir := standInsThatRun(t, "trap 'exit 1' INT HUP QUIT\n"+startWorker+"while [ -e started ]; do sleep 0.1; done")
		cancelJob(t, dir, buildRecipe(t, dir), sig)
		paste(t, dir, dir, nothingWorks)
	})
}

func TestRecipeLeavesContainerRunning(t *testing.T) {
	t.Parallel()
	recipe := blockBelow(t, "../docs/containers.md", "Leave a container running after the job")
	dir := standInsThatRun(t, startWorker)
	paste(t, dir, dir, recipe+"dlock run -n deploy true")
	wantExit(t, shell(dir, dir, nothingWorks), 1)

	together(t, cancelSignals, func(t *testing.T, sig syscall.Signal) {
		dir := standInsThatRun(t, `trap ': >stopped; exit 1' INT HUP QUIT TERM; : >started; while [ -e started ]; do sleep 0.1; done`)
		cancelJob(t, dir, recipe, sig)
		if !exists(filepath.Join(dir, "stopped")) {
			t.Error("the canceled deployment has outlived its lock")
		}
	})
}

func TestRecipeMigratesRestoredDatabase(t *testing.T) {
	t.Parallel()
	dir := standInsThatRun(t, "echo 42 >schema")
	recipe := withServices(t, dir, blockBelow(t, "../docs/scripts.md", "A database migration"))
	deployToOldSchema := "unset DLOCK_BACKEND; echo 41 >schema\n" + recipe + "grep 42 schema\n"
	paste(t, dir, dir, deployToOldSchema+deployToOldSchema)
}

func TestRecipeStartsServerAfterMigration(t *testing.T) {
	t.Parallel()
	dir := standInsThatRun(t, "[ ! -e broken ] || exit 3; dlock inspect --quiet migrate")
	const server = "set -- dlock run -n migrate -- echo serving\n" // it fails unless other replicas can migrate now
	entryPoint := server + blockBelow(t, "../docs/containers.md", "Lock only the start of a container")
	if out := wantExit(t, shell(dir, dir, entryPoint), 0); out != "serving\n" {
		t.Errorf("the server printed %q", out)
	}
	wantExit(t, shell(dir, dir, ": >broken\n"+entryPoint), 3)
}

func TestRecipeKeepsFlockBlockInItsShell(t *testing.T) {
	t.Parallel()
	dir := standIns(t)
	const script = `stale=old
prune() { if dlock flock -n /var/lock/releases true; then echo unlocked; else echo "$1"; fi; }
`
	block := meanwhile(t, strings.ReplaceAll(blockBelow(t, "../docs/migrating.md", "Convert a block in a script"), "\t", ""), `prune "releases/$stale"`)
	if out := wantExit(t, shell(dir, dir, withServices(t, dir, script+block)), 0); out != "releases/old\n" {
		t.Errorf("the block printed %q", out)
	}
}

func TestRecipeLocksItselfUnderItsCallersLock(t *testing.T) {
	t.Parallel()
	dir := standInsThatRun(t, "echo ran")
	runUnderLock := func(script string, code int) string {
		if err := os.WriteFile(filepath.Join(dir, "script"), []byte(script), 0o644); err != nil {
			t.Fatal(err)
		}
		return wantExit(t, shell(dir, dir, "dlock run nightly -- sh script"), code)
	}
	recipe := blockBelow(t, "../docs/scripts.md", "A script that locks itself")
	if out := runUnderLock(recipe, 64); !strings.Contains(out, "hint: to reuse your caller's lock, add --reentrant") {
		t.Errorf("as printed: %s", out)
	}
	if out := runUnderLock(strings.Replace(recipe, "acquire", "acquire --reentrant", 1), 0); out != "ran\n" {
		t.Errorf("with the hint: %s", out)
	}
}
