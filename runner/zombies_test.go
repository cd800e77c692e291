//go:build linux

package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/integration"
)

// noInit starts a command, adopts its orphans and reaps none, like "sleep infinity" as process 1 of a container.
func noInit(args []string) {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	path, err := Find(args[0])
	if err == nil {
		_, err = syscall.ForkExec(path, args, &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}})
	}
	if err != nil {
		panic(err)
	}
	time.Sleep(time.Hour)
}

// beginWithoutInit starts the run below noInit and a wrapper. It returns the run's own process and its guard.
func (r *run) beginWithoutInit(wrapper []string) (own, guard proc.Process) {
	r.t.Helper()
	r.Args = slices.Concat([]string{r.Path, "no-init"}, wrapper, r.Args)
	r.begin()
	list, _ := proc.List()
	own = proc.Descendants(list, r.Process.Pid, nil)[0]
	guard, found := guardOf(own.PID)
	if !found {
		r.t.Fatal("the run has no guard")
	}
	return own, guard
}

// eachView runs a test as root with each kind of /proc. Behind the wrapper, root may not signal other users. The search
// for hidden members tries every PID, so those views show a pid_max that is only a little above the PIDs in use.
func eachView(t *testing.T, test func(t *testing.T, wrapper []string)) {
	integration.NeedsPtrace(t)
	integration.NeedsNamespaces(t)
	const (
		usual     = "true"
		pidMax    = "/proc/sys/kernel/pid_max"
		countPIDs = "max=$(cat " + pidMax + ") && n=$(($$ + 32768 < max ? $$ + 32768 : max))"
	)
	for name, mount := range map[string]string{
		"with proc":    usual,
		"without proc": countPIDs + " && mount -t tmpfs none /proc && mkdir -p /proc/sys/kernel && echo $n >" + pidMax,
		"hidepid": countPIDs + " && mount -t proc -o hidepid=invisible,gid=4242 proc /proc" +
			` && f=$(mktemp) && echo $n >"$f" && mount --bind "$f" ` + pidMax + ` && rm "$f"`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if mount != usual {
				needsLinux(t, "pidfds")
				awaitTurnToSearch(t)
			}
			test(t, []string{"unshare", "--mount", "sh", "-c", mount + ` && exec "$@"`, "sh", "setpriv", "--bounding-set=-kill,-sys_ptrace"})
		})
	}
}

var longSearch sync.Mutex

// awaitTurnToSearch lets only one test at a time search for hidden members if the host's PIDs are already high, because
// each search then keeps a CPU busy for seconds.
func awaitTurnToSearch(t *testing.T) {
	if os.Getpid() > 1<<18 {
		longSearch.Lock()
		t.Cleanup(longSearch.Unlock)
	}
}

const asOtherUser = "setpriv --reuid=65534 --clear-groups "

// wakeups returns how often the threads of a process have lost or given up the CPU.
func wakeups(pid int) (sum int) {
	threads, _ := filepath.Glob(procDir(pid) + "/task/*/status")
	for _, path := range threads {
		status, _ := os.ReadFile(path)
		for _, count := range strings.Split(string(status), "voluntary_ctxt_switches:")[1:] {
			n := 0
			_, _ = fmt.Sscan(count, &n)
			sum += n
		}
	}
	return sum
}

func TestGuardOfASuspendedRunSleeps(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-kill-in 2s -renew 100ms", "sh", "-c", tree)
	r.begin()
	r.has(treeParts...)
	guard := r.awaitGuard(0)
	r.suspend()
	r.gone()
	eventually(t, "the guard to sleep for more than a second", func() bool {
		before := wakeups(guard.PID)
		time.Sleep(resumeLimit * 5 / 4)
		return wakeups(guard.PID) == before
	})
	if !lives(guard) {
		t.Error("the guard has ended")
	}
	_ = r.Process.Kill()
	eventually(t, "the lock", r.lockable)
}

// Each return from awaitVictims starts another search among all processes.
func TestGuardWaitsForAVictimThatSurvives(t *testing.T) {
	t.Parallel()
	victim, _ := proc.Get(stoppedProcess(t))
	w := guardProcess{orphan: true}
	began := time.Now()
	if !w.awaitVictims([]proc.Process{victim}) || time.Since(began) < resumeLimit {
		t.Errorf("the guard has waited for %v, want %v", time.Since(began), resumeLimit)
	}
}

func TestGuardEndsAmongZombies(t *testing.T) {
	t.Parallel()
	eachView(t, func(t *testing.T, wrapper []string) {
		r := newRun(t, "", "sh", "-c", tree)
		own, guard := r.beginWithoutInit(wrapper)
		r.has(treeParts...)
		signalAll(unix.SIGKILL, own)
		(&tally{t: t}).check(r, time.Now())
		eventually(t, "the end of the guard", func() bool { return !lives(guard) })
	})
}

// The guard cannot kill a job under sudo. It must keep the lock as long as the job runs, and no longer.
func TestGuardWaitsForAnotherUser(t *testing.T) {
	t.Parallel()
	for name, form := range map[string]string{"alone": "exec %s", "beside a zombie": "%s; :"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachView(t, func(t *testing.T, wrapper []string) {
				job := worker(t)
				r := newRun(t, "", "sh", "-c", fmt.Sprintf(form, asOtherUser+job))
				own, _ := r.beginWithoutInit(wrapper)
				r.has(job)
				signalAll(unix.SIGKILL, own)
				time.Sleep(3 * resumeLimit) // a faulty guard ends earlier, even if it searches for hidden members
				if r.lockable() {
					t.Error("the lock is free while the job runs")
				}
				signalAll(unix.SIGKILL, find(job)...)
				eventually(t, "the lock", r.lockable)
			})
		})
	}
}

// The zombie stays in the command's group, since its parent has become a daemon and does not reap it.
func TestRunEndsBesideTheZombieOfADaemon(t *testing.T) {
	t.Parallel()
	eachView(t, func(t *testing.T, wrapper []string) {
		daemon, job := worker(t), worker(t)
		r := newRun(t, "", "sh", "-c", "("+job+" & exec setsid "+daemon+") & read end; exit 3")
		in, _ := r.StdinPipe()
		r.beginWithoutInit(wrapper)
		r.has(daemon, job)
		in.Close()
		r.awaitEvent(WaitingForBackground)
		signalAll(unix.SIGKILL, find(job)...)
		if got := r.await("the result", func(rec record) bool { return rec.Result != nil }).Result; got.Code != 3 {
			t.Errorf("result %+v, want 3", got)
		}
	})
}

func TestKeeperEndsWithAnUnreapedScript(t *testing.T) {
	t.Parallel()
	eachView(t, func(t *testing.T, wrapper []string) {
		script, command := newRun(t, ""), worker(t)
		script.Args = slices.Concat([]string{script.Path, "no-init"}, wrapper, strings.Fields(command))
		script.launch()
		eventually(t, command, func() bool { return running(command) })
		p := find(command)[0]
		r := newRun(t, fmt.Sprint("-pid ", p.PID), "true")
		r.beginWithoutInit(wrapper)
		signalAll(unix.SIGKILL, p)
		eventually(t, "the lock", r.lockable)
	})
}

// In the foreground, the guard knows only the command's own process.
func TestGuardEndsInTheForegroundWithoutProc(t *testing.T) {
	t.Parallel()
	needsLinux(t, "pidfds")
	integration.NeedsNamespaces(t)
	term := newTerminal(t)
	term.typed(`unshare --user --map-root-user --mount sh -c 'mount -t tmpfs none /proc && exec "$@"' sh ` +
		`"$RUN" no-init "$RUN" mini -log "$LOG" -keep ` + term.keep + " sleep 300\n")
	command, _ := proc.Get(term.run.await("the start", func(rec record) bool { return rec.PID != 0 }).PID)
	_ = unix.Kill(command.PPID, unix.SIGKILL)
	eventually(t, "the lock", term.lockable)
	if lives(command) {
		t.Error("the lock is free while the command runs")
	}
}
