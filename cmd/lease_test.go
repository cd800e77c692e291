//go:build linux

package cmd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
)

// patience is the longest time to wait for something that must happen.
const patience = 30 * time.Second

// beat is a process that writes the time as long as it lives, in seconds since the boot.
const beat = `while read up idle </proc/uptime; do echo "$up" >>beats; sleep 0.01; done & `

// tree is a command with several processes that ignore SIGTERM.
const tree = `trap '' TERM; ` + beat + `touch started; sleep 300 | cat & sleep 300; sleep 300`

// leased is a dlock run that uses the scripted lock service.
type leased struct {
	*exec.Cmd
	dir  string
	mark string // in the environment of the command's processes
}

func startLeased(t *testing.T, args ...string) *leased {
	t.Helper()
	return startScripted(t, append([]string{"run"}, args...)...)
}

func startScripted(t *testing.T, args ...string) *leased {
	t.Helper()
	l := &leased{dir: t.TempDir()}
	l.mark = "LEASE_TEST=" + l.dir
	l.Cmd = exec.Command(os.Args[0], append([]string{"-b", "scripted://" + l.dir}, args...)...)
	stderr, err := os.Create(filepath.Join(l.dir, "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer stderr.Close()
	l.Dir, l.Stderr = l.dir, stderr
	// The kernel continues stopped processes when the shell that started their group ends.
	l.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	l.Env = append(os.Environ(), "DLOCK_TEST_MAIN=1", "GORACE=atexit_sleep_ms=0", l.mark)
	if err := l.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = l.Process.Signal(syscall.SIGCONT)
		_ = l.Process.Kill()
		_ = l.Wait()
	})
	return l
}

func (l *leased) await(t *testing.T, what string, done func() bool) {
	t.Helper()
	if !backendtest.Poll(patience, done) {
		t.Fatalf("timed out: %s; stderr:\n%s", what, l.said())
	}
}

// said returns what dlock and its command have written to stderr.
func (l *leased) said() string {
	text, _ := os.ReadFile(filepath.Join(l.dir, "stderr"))
	return string(text)
}

func (l *leased) exists(name string) bool {
	_, err := os.Stat(filepath.Join(l.dir, name))
	return err == nil
}

func (l *leased) write(t *testing.T, name string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(l.dir, name), nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// alive counts the command's processes: those with the mark that are not dlock.
func (l *leased) alive() (n int) {
	list, _ := proc.List()
	for _, p := range list {
		if p.Zombie || p.PID == l.Process.Pid {
			continue
		}
		env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.PID))
		if strings.Contains(string(env), l.mark+"\x00") {
			n++
		}
	}
	return n
}

// deadline returns the end of the last lease.
func (l *leased) deadline(t *testing.T) boottime.Instant {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(l.dir, "deadline"))
	if err != nil {
		t.Fatal(err)
	}
	d, err := time.ParseDuration(string(text))
	if err != nil {
		t.Fatal(err)
	}
	return boottime.Instant(d)
}

// mustDieInTime waits for the end of the command's processes. The last sign of life must be older than the
// deadline. The time at which the test notices their end says little on a busy machine.
func (l *leased) mustDieInTime(t *testing.T) {
	t.Helper()
	l.await(t, "the command's end", func() bool { return l.alive() == 0 })
	text, err := os.ReadFile(filepath.Join(l.dir, "beats"))
	beats := strings.Fields(string(text))
	if err != nil || len(beats) == 0 {
		t.Fatalf("the command gave no sign of life: %v", err)
	}
	last, err := time.ParseDuration(beats[len(beats)-1] + "s")
	if err != nil {
		t.Fatal(err)
	}
	if over := boottime.Instant(last).Sub(l.deadline(t)); over > 0 {
		t.Errorf("the command was alive %v after the deadline", over)
	}
}

func (l *leased) code(t *testing.T) int {
	t.Helper()
	err := l.Wait()
	exit := (*exec.ExitError)(nil)
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return l.ProcessState.ExitCode()
}

func repetitions() int {
	if os.Getenv("DLOCK_FULL") != "" {
		return 100
	}
	return 5
}

func TestStoppedDlockDoesNotKeepItsCommandAlive(t *testing.T) {
	for i := range repetitions() {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			l := startLeased(t, "--ttl", "4s", "j", "--", "sh", "-c", tree)
			l.await(t, "the command's start", func() bool { return l.exists("started") })
			if err := l.Process.Signal(syscall.SIGSTOP); err != nil {
				t.Fatal(err)
			}
			l.mustDieInTime(t)
			if err := l.Process.Signal(syscall.SIGCONT); err != nil {
				t.Fatal(err)
			}
			if code := l.code(t); code != exitLost {
				t.Errorf("exit code %d, want %d; stderr:\n%s", code, exitLost, l.said())
			}
		})
	}
}

func TestHungServiceStopsTheCommandInTime(t *testing.T) {
	l := startLeased(t, "--ttl", "4s", "--grace", "0.2", "j", "--", "sh", "-c", tree)
	l.await(t, "the command's start", func() bool { return l.exists("started") })
	first := l.deadline(t)
	l.await(t, "a renewal", func() bool { return l.deadline(t) > first })
	l.write(t, "hang")
	l.mustDieInTime(t)
	if code := l.code(t); code != exitLost {
		t.Errorf("exit code %d, want %d", code, exitLost)
	}
	if said := l.said(); strings.Count(said, "dlock: warning: j: cannot renew the lock: ") != 1 ||
		!strings.Contains(said, "; stopping the command in ") || strings.Count(said, "\n") > 4 ||
		!strings.Contains(said, "dlock: error: j: lost: the lease could not be renewed in time") {
		t.Errorf("stderr:\n%s", said)
	}
}

// TestExitsSoonAfterALoss: dlock does not wait for the end of the lease to release a lock that is lost.
func TestExitsSoonAfterALoss(t *testing.T) {
	t.Parallel()
	l := startLeased(t, "--ttl", "12s", "j", "--", "sh", "-c", "touch started hang; exec sleep 300")
	l.await(t, "the command's start", func() bool { return l.exists("started") })
	if code, left := l.code(t), l.deadline(t).Sub(boottime.Now()); code != exitLost || left <= 0 {
		t.Errorf("exit code %d, %v before the deadline; stderr:\n%s", code, left, l.said())
	}
}

func TestWarningIsTakenBack(t *testing.T) {
	t.Parallel()
	l := startLeased(t, "--ttl", "10s", "--grace", "0", "j", "--", "sh", "-c", "touch started; until [ -e go ]; do sleep 0.05; done")
	l.await(t, "the command's start", func() bool { return l.exists("started") })
	l.write(t, "hang")
	l.await(t, "the warning", func() bool { return strings.Contains(l.said(), "stopping the command in ") })
	if err := os.Remove(filepath.Join(l.dir, "hang")); err != nil {
		t.Fatal(err)
	}
	l.await(t, "the end of the outage", func() bool { return strings.Contains(l.said(), "dlock: warning: j: the lock is renewed again") })
	l.write(t, "go")
	if code := l.code(t); code != 0 || strings.Count(l.said(), "\n") != 2 {
		t.Errorf("exit code %d; stderr:\n%s", code, l.said())
	}
}

func TestLossIsActedUponAtOnce(t *testing.T) {
	l := startLeased(t, "--ttl", "3s", "j", "--", "sh", "-c", beat+`trap 'exit 0' TERM; touch started; while :; do sleep 0.05; done`)
	l.await(t, "the command's start", func() bool { return l.exists("started") })
	l.write(t, "lost")
	l.mustDieInTime(t)
	if code := l.code(t); code != exitLost {
		t.Errorf("exit code %d, want %d although the command ended with 0", code, exitLost)
	}
	if said := l.said(); !strings.Contains(said, "dlock: error: j: lost: no longer held; the command is being stopped") {
		t.Errorf("stderr:\n%s", said)
	}
}

func TestOnLostWarnLetsTheCommandEnd(t *testing.T) {
	l := startLeased(t, "--ttl", "4s", "--on-lost", "warn", "j", "--", "sh", "-c", "touch started; until [ -e go ]; do sleep 0.05; done; touch ended")
	l.await(t, "the command's start", func() bool { return l.exists("started") })
	l.write(t, "lost")
	l.await(t, "the message", func() bool { return strings.Contains(l.said(), "continues without the lock") })
	l.write(t, "go")
	if code := l.code(t); code != exitLost || !l.exists("ended") {
		t.Errorf("exit code %d, ended %v; want %d and the command's own end", code, l.exists("ended"), exitLost)
	}
}

func TestRenewalsGoOnDuringTheGracePeriod(t *testing.T) {
	l := startLeased(t, "--ttl", "3s", "--grace", "1m", "j", "--", "sh", "-c", "trap 'touch asked' TERM; touch started; until [ -e go ]; do sleep 0.05; done; exit 7")
	l.await(t, "the command's start", func() bool { return l.exists("started") })
	if err := l.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	l.await(t, "the forwarded signal", func() bool { return l.exists("asked") })
	asked := l.deadline(t)
	l.await(t, "renewals after it", func() bool { return l.deadline(t).Sub(asked) > 1500*time.Millisecond })
	l.write(t, "go")
	if code := l.code(t); code != 7 || !l.exists("released") {
		t.Errorf("exit code %d, released %v; want 7 and a release", code, l.exists("released"))
	}
}

func TestReleaseThatHangsIsBounded(t *testing.T) {
	l := startLeased(t, "--ttl", "4s", "j", "--", "sh", "-c", "touch started; until [ -e hang ]; do sleep 0.01; done; exit 7")
	l.await(t, "the command's start", func() bool { return l.exists("started") })
	l.write(t, "hang")
	if code := l.code(t); code != 7 {
		t.Errorf("exit code %d, want the command's 7", code)
	}
	if said := l.said(); !strings.Contains(said, "dlock: warning: j: could not be released, and expires in ") {
		t.Errorf("stderr:\n%s", said)
	}
}

func TestSecondSignalEndsAHungRelease(t *testing.T) {
	l := startLeased(t, "--ttl", "1h", "j", "--", "sh", "-c", "touch started; until [ -e hang ]; do sleep 0.01; done; exit 7")
	l.await(t, "the command's start", func() bool { return l.exists("started") })
	l.write(t, "hang")
	l.await(t, "the command's end", func() bool { return l.alive() == 0 })
	stop := make(chan struct{})
	defer close(stop)
	go func() { // the runner may still receive the first ones
		for {
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
				_ = l.Process.Signal(syscall.SIGTERM)
			}
		}
	}()
	if code := l.code(t); code != 7 {
		t.Errorf("exit code %d, want the command's 7; stderr:\n%s", code, l.said())
	}
}

// TestEchoOfASignalEndsNoRelease: timeout(1) signals dlock, and then dlock's group.
func TestEchoOfASignalEndsNoRelease(t *testing.T) {
	l := startLeased(t, "--ttl", "1h", "j", "--", "sh", "-c", "touch started; until [ -e echo ]; do sleep 0.01; done; exit 7")
	l.await(t, "the command's start", func() bool { return l.exists("started") })
	l.write(t, "echo")
	if code := l.code(t); code != 7 || !l.exists("released") {
		t.Errorf("exit code %d, want the command's 7; stderr:\n%s", code, l.said())
	}
}

func TestLockThatIsGrantedAfterASignalIsReleased(t *testing.T) {
	l := startLeased(t, "--ttl", "1h", "signalled", "touch", "ran")
	if code := l.code(t); code != 128+int(syscall.SIGTERM) || l.exists("ran") || !l.exists("released") || l.said() != "" {
		t.Errorf("exit code %d, ran %v, released %v; stderr:\n%s", code, l.exists("ran"), l.exists("released"), l.said())
	}
}

// A waiter that was suspended may get the lock when its lease is already over by its own clock. Only the
// service knows whether that is so.
func TestLockThatIsGrantedLateIsRenewedFirst(t *testing.T) {
	l := startLeased(t, "--ttl", "3s", "late", "touch", "ran")
	if err := l.Wait(); err != nil || !l.exists("ran") || !l.exists("released") {
		t.Errorf("%v: ran %v, released %v; stderr:\n%s", err, l.exists("ran"), l.exists("released"), l.said())
	}
}

// TestLateLockIsReleasedIfNothingStarts: the first lease is over, and the renewed one counts.
func TestLateLockIsReleasedIfNothingStarts(t *testing.T) {
	script := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(script, []byte("#!/no/such/interpreter\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	l := startLeased(t, "--ttl", "3s", "late", script)
	if code := l.code(t); code != 126 || !l.exists("released") || strings.Contains(l.said(), "could not be released") {
		t.Errorf("exit code %d, released %v; stderr:\n%s", code, l.exists("released"), l.said())
	}
}

// TestLateTokenMustStillHoldTheLock: a dlock acquire that was suspended may have lost the lock meanwhile.
func TestLateTokenMustStillHoldTheLock(t *testing.T) {
	for name, want := range map[string]int{"late": 0, "late and lost": exitLost} {
		l := startScripted(t, "acquire", "--ttl", "3s", name)
		if code := l.code(t); code != want {
			t.Errorf("%s: exit code %d, want %d; stderr:\n%s", name, code, want, l.said())
		}
	}
}

// TestWaitThatEndsWithoutAnAnswer: the error says that the lock is busy if the service has said so and still
// answers. Otherwise it says that the service failed.
func TestWaitThatEndsWithoutAnAnswer(t *testing.T) {
	for _, tt := range []struct {
		name, says string
		code       int
	}{
		{"silent but held", "not acquired within 10ms, busy: held by ", exitBusy},
		{"silent, now free", "not acquired within 10ms, busy: ", exitBusy},
		{"silent from the start", "no answer", exitUnavailable},
		{"silent", "no answer", exitUnavailable},
	} {
		l := startLeased(t, "-w", "10ms", tt.name, "--", "true")
		if code := l.code(t); code != tt.code || !strings.Contains(l.said(), tt.says) {
			t.Errorf("%s: exit code %d, want %d and %q; stderr:\n%s", tt.name, code, tt.code, tt.says, l.said())
		}
	}
}

func TestWaitEndsEvenIfTheServiceIsStuck(t *testing.T) {
	t.Parallel()
	timed, signalled := startLeased(t, "-w", "10ms", "stuck", "true"), startLeased(t, "-v", "--also", "a", "stuck", "true")
	signalled.await(t, "the wait", func() bool { return strings.Contains(signalled.said(), "waiting") })
	if err := signalled.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if first, second := timed.code(t), signalled.code(t); first != exitBusy || second != 143 || !signalled.exists("released") {
		t.Errorf("exit codes %d and %d, released %v; stderr:\n%s%s", first, second, signalled.exists("released"), timed.said(), signalled.said())
	}
}
