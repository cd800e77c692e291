package session

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/renew/held"
	"github.com/dlock/dlock/runner"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
)

// watchedHold is a lock that notes its release.
type watchedHold struct {
	granted
	released atomic.Bool
}

func (h *watchedHold) Release(context.Context, *backend.Result) error {
	h.released.Store(true)
	return nil
}

type ignoredEvents struct{ Events }

func (ignoredEvents) Runner(runner.Event) {}
func (ignoredEvents) Finishing()          {}

// The test runs itself again without the capability to kill. The survivor ends when its standard input is closed.
func TestSurvivorKeepsTheLock(t *testing.T) {
	integration.NeedsRoot(t)
	if ready := os.Getenv("SURVIVOR_READY"); ready != "" {
		runSurvivor(t, ready)
		return
	}
	dir := t.TempDir()
	output, err := os.Create(filepath.Join(dir, "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	again := exec.Command("setpriv", "--inh-caps=-kill", "--bounding-set=-kill", os.Args[0], "-test.run=^"+t.Name()+"$")
	again.Env = append(os.Environ(), "SURVIVOR_READY="+filepath.Join(dir, "ready"))
	again.Stdout, again.Stderr = output, output // the guard would keep a pipe open
	if _, err := again.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := again.Run(); err != nil {
		said, _ := os.ReadFile(output.Name())
		t.Errorf("%v\n%s", err, said)
	}
}

func runSurvivor(t *testing.T, ready string) {
	hold := new(watchedHold)
	l, err := held.Keep(t.Context(), hold, held.Options{})
	if err != nil {
		t.Fatal(err)
	}
	job := Job{
		Spec: runner.Spec{
			Path: "/bin/sh", Signals: runner.Subscribe(), Guard: runner.StartGuard(),
			Args: []string{"sh", "-c", `exec setpriv --reuid=65534 --clear-groups sh -c 'echo; read line' >"$0"`, ready},
		},
		Started: func(c *runner.Command) error {
			backendtest.Eventually(t, "the command belongs to another user", func() bool {
				info, err := os.Stat(ready)
				return err == nil && info.Size() > 0
			})
			c.Stop(boottime.Now(), boottime.Now())
			return nil
		},
	}
	out, err := Run(Locks{List: []Lock{{Lock: l, Name: "j"}}}, job, ignoredEvents{})
	if err != nil || len(out.Left) == 0 {
		t.Fatalf("no process survived: %+v, %v", out, err)
	}
	if hold.released.Load() {
		t.Error("the lock was released while the command was still running")
	}
}
