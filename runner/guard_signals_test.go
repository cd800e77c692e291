//go:build linux

package runner

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

func TestSignalToTheGuardReachesAWaitingRun(t *testing.T) {
	t.Parallel()
	for _, sig := range []unix.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGTERM} {
		r := newRun(t, "-queue", "true")
		r.launch()
		r.await("the wait", func(rec record) bool { return rec.Queued })
		_ = unix.Kill(r.awaitGuard(0).PID, sig)
		if r.ended(); r.ProcessState.ExitCode() != 128+int(sig) {
			t.Errorf("after %v: %v", sig, r.ProcessState)
		}
	}
}

// awaitGuardPID returns as soon as the guard process exists.
func awaitGuardPID(g *Guard) int {
	for g.is(0) {
		runtime.Gosched()
	}
	return g.pid
}

// cancelStartingGuard sends SIGTERM to the guard process as early as it can. It returns 0 if that reaches this process in
// either way.
func cancelStartingGuard() int {
	signals := Subscribe()
	signals.Await()
	g := StartGuard()
	defer g.Close()
	_ = unix.Kill(awaitGuardPID(g), unix.SIGTERM)
	for guard, _ := proc.Get(g.pid); lives(guard); runtime.Gosched() {
		if len(signals.C) > 0 {
			return 0
		}
	}
	_, err := Start(Spec{Path: "/bin/true", Args: []string{"true"}, Signals: signals, Guard: g})
	if cancelled, ok := errors.AsType[*CancelledError](err); ok && cancelled.Signal == unix.SIGTERM {
		return 0
	}
	return 1
}

func TestSignalToAStartingGuardCancelsTheRun(t *testing.T) {
	t.Parallel()
	self, _ := os.Executable()
	for range rounds() {
		if out, err := exec.Command(self, "cancelled").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
}

// abandonGuard exits while its guard process has no orders, and lends the socket to the test. With early, the guard process is
// suspended before it can look at its parent.
func abandonGuard(early bool) {
	g := StartGuard()
	if early {
		_ = unix.Kill(awaitGuardPID(g), unix.SIGSTOP)
	}
	lendSocket(g)
	if !early {
		readable(g.socket, patience) // the test reads that it is ready
	}
	os.Exit(0)
}

func TestGuardSendsNoSignalToItsNewParent(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"early", "ready"} {
		t.Run("adopted when "+when, func(t *testing.T) {
			t.Parallel()
			r := newRun(t, "")
			r.Args = []string{r.Path, "no-init", r.Path, "abandon-guard", when}
			inbox := r.borrowSocket()
			r.launch()
			guard := r.awaitGuard(0)
			defer signalAll(unix.SIGKILL, guard)
			g := &Guard{pid: guard.PID, socket: receiveSocket(t, inbox)}
			signalAll(unix.SIGCONT, guard)
			if err := g.awaitReady(in(patience)); err != nil {
				t.Fatal(err)
			}

			signalAll(unix.SIGTERM, guard)
			eventually(t, "the guard's receipt", func() bool {
				select {
				case <-r.waited:
					t.Fatalf("the new parent has ended: %v", r.ProcessState)
				default:
				}
				data, _ := g.read(0)
				return len(parseReceipts(data)) > 0
			})
		})
	}
}
