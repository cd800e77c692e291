//go:build linux

package runner

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/integration"
)

func lookPath(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func countLines(t *testing.T, path, line string) (n int) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for l := range strings.Lines(string(data)) {
		if strings.TrimSpace(l) == line {
			n++
		}
	}
	return n
}

// counter prints each signal that it receives, and ends after SIGUSR2.
const counter = `for s in HUP INT QUIT TERM USR1 ALRM WINCH CONT; do trap "echo $s" $s; done
trap "echo USR2; exit 9" USR2
echo ready
while :; do sleep 0.05; done`

func TestSignalsAreForwardedOnce(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", counter)
	path := r.output()
	r.begin()
	r.says(path, "ready")
	for _, sig := range []unix.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGUSR1, unix.SIGALRM, unix.SIGWINCH, unix.SIGCONT, unix.SIGTERM} {
		_ = r.Process.Signal(sig)
		r.says(path, strings.TrimPrefix(unix.SignalName(sig), "SIG")+"\n")
	}
	_ = r.Process.Signal(unix.SIGUSR2)
	if got := r.finish(); got.Code != 9 || got.Cause != Ended {
		t.Errorf("result %+v, want 9", got)
	}
	for _, name := range []string{"HUP", "INT", "QUIT", "TERM", "USR1", "USR2", "ALRM", "WINCH"} {
		if n := countLines(t, path, name); n != 1 {
			t.Errorf("%s came %d times", name, n)
		}
	}
}

// saves takes a moment to end after SIGTERM, and counts the signals until then.
const saves = `n=0; trap 'n=$((n+1))' TERM; echo ready
while [ $n = 0 ]; do sleep 0.01; done
sleep 0.2; sleep 0.2; echo "$n signals"; exit 9`

// timeout(1) signals its child, and then the child's process group.
func TestRepeatedSignalIsOneRequest(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-grace 1m", "sh", "-c", saves)
	path := r.output()
	r.begin()
	r.says(path, "ready")
	for range 3 {
		_ = r.Process.Signal(unix.SIGTERM)
		time.Sleep(time.Millisecond)
	}
	if got := r.finish(); got.Code != 9 || countLines(t, path, "1 signals") != 1 {
		t.Errorf("result %+v, want 9 after 1 signal", got)
	}
}

// systemd signals every process of a service, and Jenkins every process of a build.
func TestSupervisorSignalsEveryProcess(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-grace 1m -shared-signal-wait 10s", "sh", "-c", saves)
	path := r.output()
	pid := r.begin()
	guard := r.awaitGuard(0)
	r.says(path, "ready")
	for _, pid := range []int{r.Process.Pid, guard.PID, pid} {
		_ = unix.Kill(pid, unix.SIGTERM)
	}
	if got := r.finish(); got.Code != 9 || countLines(t, path, "1 signals") != 1 {
		t.Errorf("result %+v, want 9 after 1 signal", got)
	}
}

// A job in the background is stopped when it wants to read the terminal.
func TestStoppedCommandIsToldToEnd(t *testing.T) {
	t.Parallel()
	for _, sig := range []unix.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM} {
		r := newRun(t, "", "sh", "-c", `trap "exit 9" HUP INT QUIT TERM; echo ready; kill -STOP $$; sleep 300`)
		path := r.output()
		r.begin()
		r.says(path, "ready")
		eventually(t, "the command is stopped", func() bool {
			return slices.ContainsFunc(r.left(), func(p proc.Process) bool { return p.Stopped })
		})
		_ = r.Process.Signal(sig)
		if got := r.finish(); got.Code != 9 || got.Cause != Ended {
			t.Errorf("%v: result %+v, want 9", sig, got)
		}
	}
}

func TestCommandMayIgnoreSIGINT(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-grace 1ms", "sh", "-c", `trap "echo INT" INT; echo ready; while [ ! -e `+t.TempDir()+`/never ]; do sleep 0.05; done`)
	path := r.output()
	r.begin()
	r.says(path, "ready")
	for range 3 {
		_ = r.Process.Signal(unix.SIGINT)
	}
	r.says(path, "INT")
	if _, alive := guardOf(r.Process.Pid); !alive || len(r.left()) == 0 {
		t.Error("SIGINT stopped a command that does not want to")
	}
	_ = r.Process.Signal(unix.SIGTERM)
	r.finish()
}

func TestIgnoredSIGHUPStaysIgnored(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", "echo ready; exec sleep 300")
	r.Args = append([]string{"nohup", r.Path}, r.Args[1:]...)
	r.Path = lookPath(t, "nohup")
	path := r.output()
	pid := r.begin()
	r.says(path, "ready")
	_ = r.Process.Signal(unix.SIGHUP)
	_ = unix.Kill(-pid, unix.SIGHUP)
	_ = r.Process.Signal(unix.SIGUSR1) // ends the command; SIGHUP came before it
	if got := r.finish(); got.Signal != unix.SIGUSR1 {
		t.Errorf("result %+v, want the end by SIGUSR1", got)
	}
}

func TestExitCodes(t *testing.T) {
	t.Parallel()
	codes := []int{0, 1, 2, 7, 75, 76, 124, 126, 127, 128, 200, 254, 255}
	if rounds() > 10 {
		codes = codes[:0]
		for code := range 256 {
			codes = append(codes, code)
		}
	}
	for _, code := range codes {
		r := newRun(t, "", "sh", "-c", fmt.Sprintf("exit %d", code))
		r.launch()
		if got := r.finish(); got.Code != code || got.Signal != 0 || got.Cause != Ended {
			t.Errorf("exit %d: result %+v", code, got)
		}
		if got := r.ProcessState.ExitCode(); got != code {
			t.Errorf("exit %d: the run exits with %d", code, got)
		}
	}
}

func TestEndBySignal(t *testing.T) {
	t.Parallel()
	for _, sig := range []unix.Signal{unix.SIGTERM, unix.SIGKILL, unix.SIGSEGV, unix.SIGINT, unix.SIGQUIT, unix.SIGHUP} {
		r := newRun(t, "", "sh", "-c", fmt.Sprintf("ulimit -c 0; kill -%d $$", sig))
		r.launch()
		if got := r.finish(); got.Signal != sig || got.Code != 128+int(sig) || got.DieBy != 0 {
			t.Errorf("%v: result %+v", sig, got)
		}
	}
}

// This process adopts orphans, and must reap them.
func TestOrphansAreReaped(t *testing.T) {
	t.Parallel()
	r := newRun(t, "", "sh", "-c", "for i in 1 2 3 4 5; do (setsid sleep 0.1 &) ; done; echo ready; sleep 300")
	path := r.output()
	r.begin()
	r.says(path, "ready")
	r.has("sleep 300")
	eventually(t, "two children, the guard and the command", func() bool {
		list, _ := proc.List()
		n := 0
		for _, p := range list {
			if p.PPID == r.Process.Pid {
				n++
			}
		}
		return n == 2
	})
	_ = r.Process.Signal(unix.SIGTERM)
	r.finish()
}

func TestAsPID1(t *testing.T) {
	t.Parallel()
	integration.NeedsNamespaces(t)
	r := newRun(t, "", "sh", "-c", "(setsid sleep 0.1 &); echo $PPID; while grep -qs '^State:.Z' /proc/[0-9]*/status || grep -qsx sleep /proc/[0-9]*/comm; do :; done; exit 6")
	out := r.output()
	r.Args = append([]string{"unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child", "--mount-proc", r.Path}, r.Args[1:]...)
	r.Path = lookPath(t, "unshare")
	r.launch()
	if got := r.finish(); got.Code != 6 {
		t.Errorf("result %+v, want 6", got)
	}
	if !strings.HasPrefix(r.printed(out), "1\n") {
		t.Errorf("the run's pid is %q, want 1", r.printed(out))
	}
}
