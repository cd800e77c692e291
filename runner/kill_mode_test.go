//go:build linux

package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// pool is a command with a worker and a daemon. Each of the three writes the signals that it gets to the file $1. The
// command ends after SIGUSR2, and the others after SIGTERM.
const pool = `log=$1
listen='for s in HUP INT USR1; do trap "echo $0 $s >>$1" $s; done; trap "echo $0 TERM >>$1; exit" TERM
echo $0 ready >>$1; while :; do sleep 0.05; done 2>/dev/null'
env --default-signal sh -c "$listen" worker $log &
env --default-signal setsid sh -c "$listen" daemon $log &
for s in HUP INT TERM USR1; do trap "echo command $s >>$log" $s; done
trap 'exit 9' USR2
echo command ready >>$log
while :; do sleep 0.05; done 2>/dev/null`

func poolLog(t *testing.T) string { return filepath.Join(t.TempDir(), "signals") }

func (r *run) awaitPool(log string) {
	r.t.Helper()
	for _, who := range []string{"command", "worker", "daemon"} {
		r.says(log, who+" ready")
	}
}

func startPool(t *testing.T, flags string) (r *run, log string) {
	t.Helper()
	log = poolLog(t)
	r = newRun(t, flags, "sh", "-c", pool, "sh", log)
	r.begin()
	r.awaitPool(log)
	return r, log
}

func wantSignals(t *testing.T, log string, want map[string]int) {
	t.Helper()
	for line, n := range want {
		if got := countLines(t, log, line); got != n {
			t.Errorf("%q: %d times, want %d", line, got, n)
		}
	}
}

func TestMixedSparesWorkersUntilTheCommandHasEnded(t *testing.T) {
	t.Parallel()
	r, log := startPool(t, "-mixed")
	for _, name := range []string{"HUP", "INT", "TERM"} {
		_ = r.Process.Signal(unix.SignalNum("SIG" + name))
		r.says(log, "command "+name)
	}
	r.continues()
	wantSignals(t, log, map[string]int{"worker TERM": 0, "daemon TERM": 0})
	_ = r.Process.Signal(unix.SIGUSR2)
	if got := r.finish(); got.Code != 9 || !got.Terminated {
		t.Errorf("result %+v", got)
	}
	wantSignals(t, log, map[string]int{"command TERM": 1, "worker TERM": 1, "daemon TERM": 1, "worker HUP": 0, "worker INT": 0})
}

func TestMixedStopsWorkersAfterAnInterrupt(t *testing.T) {
	t.Parallel()
	r, log := startPool(t, "-mixed")
	_ = r.Process.Signal(unix.SIGINT)
	r.says(log, "command INT")
	_ = r.Process.Signal(unix.SIGUSR2)
	r.finish()
	wantSignals(t, log, map[string]int{"worker TERM": 1, "daemon TERM": 0})
}

func TestMixedWaitsForBackgroundAfterANormalEnd(t *testing.T) {
	t.Parallel()
	r, log := startPool(t, "-mixed")
	_ = r.Process.Signal(unix.SIGUSR2)
	r.awaitEvent(WaitingForBackground)
	wantSignals(t, log, map[string]int{"worker TERM": 0})
}

func TestMixedKillsAllAfterTheGracePeriod(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]string{"the command ends": "exit", "the command stays": ":"} {
		t.Run(name, func(t *testing.T) {
			r := newRun(t, "-mixed -grace 200ms", "sh", "-c", "trap "+end+" TERM; env --ignore-signal sleep 301 & wait; wait")
			r.begin()
			r.has("sleep 301")
			_ = r.Process.Signal(unix.SIGTERM)
			r.finish()
			r.awaitEvent(Killed)
			if left := r.left(); len(left) > 0 {
				t.Errorf("left: %v", names(left))
			}
		})
	}
}

func TestStopSignalReplacesSIGTERM(t *testing.T) {
	t.Parallel()
	usr1 := fmt.Sprintf("-stop-signal %d", unix.SIGUSR1)
	t.Run("all", func(t *testing.T) {
		r, log := startPool(t, usr1)
		_ = r.Process.Signal(unix.SIGTERM)
		for _, who := range []string{"command", "worker", "daemon"} {
			r.says(log, who+" USR1")
			wantSignals(t, log, map[string]int{who + " TERM": 0})
		}
	})
	t.Run("mixed", func(t *testing.T) {
		r, log := startPool(t, usr1+" -mixed")
		_ = r.Process.Signal(unix.SIGTERM)
		r.says(log, "command USR1")
		_ = r.Process.Signal(unix.SIGUSR2)
		r.finish()
		wantSignals(t, log, map[string]int{"command TERM": 0, "worker USR1": 0, "worker TERM": 1})
	})
}

func TestStopSignalIsNotIgnored(t *testing.T) {
	t.Parallel()
	r := newRun(t, fmt.Sprintf("-stop-signal %d", unix.SIGINT), "sleep", "300")
	r.Path, r.Args = lookPath(t, "env"), append([]string{"env", "--ignore-signal=INT"}, r.Args...)
	r.begin()
	_ = r.Process.Signal(unix.SIGTERM)
	if got := r.finish(); got.Signal != unix.SIGINT {
		t.Errorf("result %+v", got)
	}
}

func TestMixedStopsAScriptBeforeItsSteps(t *testing.T) {
	t.Parallel()
	log := poolLog(t)
	r, script := watch(t, fmt.Sprintf("-mixed -stop-signal %d -stop-on-file", unix.SIGUSR1), "set -- "+log+"; "+pool)
	r.awaitPool(log)
	if err := os.WriteFile(r.log+".stop", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.says(log, "command USR1")
	r.continues()
	wantSignals(t, log, map[string]int{"worker TERM": 0, "worker USR1": 0})
	_ = script.Signal(unix.SIGUSR2)
	r.finish()
	wantSignals(t, log, map[string]int{"command USR1": 1, "worker TERM": 1, "daemon TERM": 1})
}

func TestDaemonIsNamedOrWaitedFor(t *testing.T) {
	t.Parallel()
	const forks = "setsid sleep 301 & until [ $(cut -d' ' -f6 /proc/$!/stat) = $! ]; do sleep 0.01; done"
	t.Run("named", func(t *testing.T) {
		r := newRun(t, "", "sh", "-c", forks)
		r.begin()
		r.finish()
		if got := r.awaitEvent(LeavingDaemons).Event.Processes; len(got) != 1 || got[0].PID != r.left()[0].PID {
			t.Errorf("named %v, left %v", got, names(r.left()))
		}
	})
	t.Run("waited for", func(t *testing.T) {
		r := newRun(t, "-survivors daemons", "sh", "-c", forks)
		r.begin()
		r.awaitEvent(WaitingForBackground)
		if r.lockable() {
			t.Error("the lock is free")
		}
		_ = r.Process.Signal(unix.SIGTERM)
		if r.finish(); len(r.left()) > 0 {
			t.Errorf("left: %v", names(r.left()))
		}
	})
}
