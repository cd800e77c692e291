package testscripts

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
)

// ciRunner imitates how a CI system starts and cancels a job. The tests of the action imitate GitHub's post steps and
// containers.
type ciRunner struct {
	heading string // of its recipe in docs/ci.md
	script  string // around the recipe, which is in $RECIPE
	signal  syscall.Signal
	order   func(job []proc.Process, shell int) []int
	pause   time.Duration // the longest wait for a process before the next one gets the signal
}

var ciRunners = map[string]ciRunner{
	"GitHub":        {"Lock one step", `eval "$RECIPE"`, syscall.SIGINT, onlyShell, 7500 * time.Millisecond},
	"GitLab Docker": {"GitLab CI", `trap 'exit 1' TERM; set -o pipefail; : | eval "$RECIPE"; exit 0`, syscall.SIGTERM, newestFirst, 6 * time.Second},
	"Jenkins":       {"Jenkins", `sh -xec "$RECIPE"; exit $?`, syscall.SIGTERM, childrenFirst, 5 * time.Second},
}

func onlyShell(_ []proc.Process, shell int) []int { return []int{shell} }

// newestFirst is the order of falling PIDs in a new container.
func newestFirst(job []proc.Process, _ int) (pids []int) {
	slices.SortFunc(job, func(a, b proc.Process) int { return cmp.Or(cmp.Compare(b.Start, a.Start), cmp.Compare(b.PID, a.PID)) })
	for _, p := range job {
		pids = append(pids, p.PID)
	}
	return pids
}

func childrenFirst(job []proc.Process, parent int) (pids []int) {
	for _, p := range job {
		if p.PPID == parent {
			pids = append(pids, childrenFirst(job, p.PID)...)
		}
	}
	return append(pids, parent)
}

// ciJob is a job whose deployment writes to the file trace, and needs a moment to stop.
type ciJob struct {
	ciRunner
	t     *testing.T
	dir   string
	name  string
	shell *exec.Cmd
}

const slowDeployment = `trap 'sleep 0.3; echo "$JOB stopped" >>trace; exit 1' INT TERM
echo "$JOB began" >>trace
until [ -e "$JOB.done" ]; do sleep 0.05; done
echo "$JOB ended" >>trace
`

func (r ciRunner) start(t *testing.T, dir, name string) *ciJob {
	_, section, _ := strings.Cut(read(t, "../docs/ci.md"), "# "+r.heading)
	block := fenced.FindStringSubmatch(section)
	recipe := commandLines(block[1], block[2])[0]
	if strings.Contains(block[2], "exec "+recipe) {
		recipe = "exec " + recipe
	}
	c := shell(dir, dir, `exec bash -ec "$SCRIPT" >"$JOB.log" 2>&1`)
	c.Env = append(c.Env, "CI=true", "JOB="+name, "SCRIPT="+r.script, "RECIPE="+recipe)
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	j := &ciJob{r, t, dir, name, c}
	t.Cleanup(func() { _ = j.finish() })
	return j
}

func (j *ciJob) await(file, text string) {
	j.t.Helper()
	if !backendtest.Poll(patience, func() bool {
		data, _ := os.ReadFile(filepath.Join(j.dir, file))
		return strings.Contains(string(data), text)
	}) {
		j.t.Fatalf("no %q in %s; the log of %s:\n%s", text, file, j.name, read(j.t, filepath.Join(j.dir, j.name+".log")))
	}
}

// finish lets the deployment end, and returns the result of the job.
func (j *ciJob) finish() error {
	if err := os.WriteFile(filepath.Join(j.dir, j.name+".done"), nil, 0o644); err != nil {
		j.t.Error(err)
	}
	return j.shell.Wait()
}

// cancel signals the processes of the job. It calls meanwhile before the second one gets its signal.
func (j *ciJob) cancel(meanwhile func()) {
	shell, err := proc.Get(j.shell.Process.Pid)
	if err != nil {
		j.t.Fatal(err)
	}
	family, _ := proc.Family(shell.PID) // it may contain all processes of the machine
	job := append(proc.Descendants(family, shell.PID, nil), shell)
	for i, pid := range j.order(job, shell.PID) {
		ended := func() bool { p, err := proc.Get(pid); return err != nil || p.Zombie }
		if !ended() {
			_ = syscall.Kill(pid, j.signal)
			backendtest.Poll(j.pause, ended)
		}
		if i == 0 {
			meanwhile()
		}
	}
}

func TestCancelledJobDoesNotDeploy(t *testing.T) {
	t.Parallel()
	together(t, ciRunners, func(t *testing.T, r ciRunner) {
		dir := standInsThatRun(t, slowDeployment)
		holder := r.start(t, dir, "holder")
		holder.await("trace", "holder began")
		waiter := r.start(t, dir, "waiter")
		waiter.await("waiter.log", "waiting")
		waiter.cancel(func() {
			if err := holder.finish(); err != nil {
				t.Errorf("the holder: %v", err)
			}
			if err := waiter.finish(); err == nil {
				t.Error("the cancelled job succeeded")
			}
		})
		if err := r.start(t, dir, "next").finish(); err != nil {
			t.Errorf("the next job: %v", err)
		}
		if got, want := read(t, filepath.Join(dir, "trace")), "holder began\nholder ended\nnext began\nnext ended\n"; got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	})
}

func TestCancelledDeploymentEndsBeforeTheNext(t *testing.T) {
	t.Parallel()
	together(t, ciRunners, func(t *testing.T, r ciRunner) {
		dir := standInsThatRun(t, slowDeployment)
		holder := r.start(t, dir, "holder")
		holder.await("trace", "holder began")
		next := r.start(t, dir, "next")
		next.await("next.log", "waiting")
		holder.cancel(func() {})
		next.await("trace", "next began")
		if holder.finish() == nil || next.finish() != nil {
			t.Error("the cancelled job succeeded, or the next one failed")
		}
		if got, want := read(t, filepath.Join(dir, "trace")), "holder began\nholder stopped\nnext began\nnext ended\n"; got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	})
}
