//go:build containers

package containers

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/proc"
)

// trial is one use of a recipe. It has its own image and lock namespace, so that trials run side by side.
type trial struct {
	*testing.T
	id       string
	address  string // see jobVariable
	backend  string // for dlock on the host
	maxRun   string // replaces that of the recipe, unless it is empty
	jobs     chan *job
	commands sync.WaitGroup
}

func newTrial(t *testing.T) *trial {
	t.Parallel()
	listener, err := net.Listen("tcp", "172.30.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tr := &trial{
		T:       t,
		id:      strings.NewReplacer("/", "-", "_", "-").Replace(strings.ToLower(t.Name())),
		address: listener.Addr().String(),
		backend: "redis://redis.example/5",
		jobs:    make(chan *job, 10),
	}
	context.AfterFunc(t.Context(), func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			j := watchJob(conn)
			context.AfterFunc(t.Context(), j.finish)
			tr.jobs <- j
		}
	}()
	t.Cleanup(tr.commands.Wait)
	return tr
}

// outcome is how a command or a container has ended.
type outcome struct {
	code   int
	output string
}

// start runs a shell script on the host, and returns a function that waits for it.
func (t *trial) start(script string, args ...string) (wait func() outcome) {
	c := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	c.Env = append(os.Environ(), "DLOCK_NAMESPACE="+t.id, "DLOCK_BACKEND="+t.backend)
	c.WaitDelay = time.Second
	ended := make(chan outcome, 1)
	t.commands.Go(func() {
		out, err := c.CombinedOutput()
		t.Logf("$ %s\n%s(%v)", script, out, err)
		ended <- outcome{c.ProcessState.ExitCode(), string(out)}
	})
	return func() outcome { return receive(t.T, script, ended) }
}

// sh returns the output of a script that must succeed.
func (t *trial) sh(script string, args ...string) string {
	t.Helper()
	return t.expect(t.start(script, args...)(), 0)
}

// expect checks an exit code, and returns the output.
func (t *trial) expect(o outcome, code int) string {
	t.Helper()
	if o.code != code {
		t.Fatalf("exit code %d, want %d:\n%s", o.code, code, o.output)
	}
	return strings.TrimSpace(o.output)
}

// image builds the trial's image, and returns its name.
func (t *trial) image(dockerfile string) string {
	name := "registry.example/" + t.id
	context := t.TempDir()
	if strings.Contains(dockerfile, "COPY") {
		context = "/run/base"
	}
	dockerfile += fmt.Sprintf("\nENV DLOCK_NAMESPACE=%s %s=%s", t.id, jobVariable, t.address)
	t.sh(`echo "$1" | docker build -q -t "$2" -f - "$3"`, dockerfile, name, context)
	return name
}

// withMaxRun puts the trial's --max-run into a recipe.
func (t *trial) withMaxRun(recipe string) string {
	switch {
	case t.maxRun == "":
		return recipe
	case strings.Contains(recipe, "--max-run"):
		return replace(t.T, recipe, "--max-run 2h", "--max-run "+t.maxRun)
	case strings.Contains(recipe, "ENTRYPOINT"):
		return replace(t.T, recipe, `"run",`, `"run", "--max-run=`+t.maxRun+`",`)
	}
	return replace(t.T, recipe, "run,", "run, --max-run="+t.maxRun+",")
}

// nextJob waits until a job has begun.
func (t *trial) nextJob() *job {
	t.Helper()
	return receive(t.T, "a job", t.jobs)
}

// replaces waits for the next job, which must not run beside the old one.
func (t *trial) replaces(old *job) *job {
	t.Helper()
	next := t.nextJob()
	if old.runs(t.T) {
		t.Fatal("two jobs run at once")
	}
	return next
}

// startWaiter lets a job on the host wait for a lock.
func (t *trial) startWaiter(lock string) {
	t.start(`exec dlock run "$1" -- env "$2" /run/base/backup`, lock, jobVariable+"="+t.address)
}

// killDlock sends SIGKILL to the dlock in the trial's container.
func (t *trial) killDlock() {
	for field := range strings.FieldsSeq(t.sh("pgrep -f '^dlock run'")) {
		pid, _ := strconv.Atoi(field)
		if slices.Contains(strings.Split(proc.Environment(pid), "\x00"), jobVariable+"="+t.address) {
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatal("no dlock runs in the container")
}
