//go:build linux

package runner

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// lastThread imitates a killed dlock whose last thread is slow to end. Its guard has another parent already, but the job
// doesn't. The thread is a shell, which ends a moment after the command. Its other child is a step that the guard wasn't told about.
type lastThread struct {
	*run
	thread, command proc.Process
	guard           *Guard
	guardProcess    proc.Process
}

func startLastThread(t *testing.T) *lastThread {
	t.Helper()
	r := newRun(t, "")
	command, step := unique("sleep 300"), unique("sleep 301")
	shell := exec.Command("sh", "-c", fmt.Sprintf("DLOCK_HELD=%s %s & DLOCK_HELD=%[1]s %[3]s; exec sleep 0.1", r.mark, step, command))
	shell.Env, shell.SysProcAttr = r.Env, &syscall.SysProcAttr{Setsid: true}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	l := &lastThread{run: r, guard: new(Guard)}
	l.thread, _ = proc.Get(shell.Process.Pid)
	go func() { _ = shell.Wait() }()
	r.has(command, step)
	l.command = find(command)[0]
	for _, p := range r.left() {
		proc.SetTag(p.PID, l.thread.Tag())
	}

	_ = l.guard.SetCleanup(cleanupInput(r.log, r.mark)) // the portable code has none
	if err := l.guard.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		l.guard.end()
		l.guard.cleanupInput.Close()
	})
	if err := l.guard.awaitReady(in(patience)); err != nil {
		t.Fatal(err)
	}
	l.guardProcess, _ = proc.Get(l.guard.pid)
	return l
}

// die gives the guard its last orders, and returns how long the command survives. The guard finds the orders together with
// the end of its socket, unless that stays open.
func (l *lastThread) die(killIn time.Duration, socketStaysOpen bool) time.Duration {
	l.t.Helper()
	suspend(l.t, l.guardProcess.PID)
	died := time.Now() // before the guard can know
	last := orders{
		parent: l.thread.PID, pid: l.command.PID, start: l.command.Start, since: l.thread.Start,
		limits: limits{kill: in(killIn)}, mark: l.mark, cleanup: true,
	}
	if err := l.guard.command(last, nil); err != nil {
		l.t.Fatal(err)
	}
	if !socketStaysOpen {
		_ = unix.Shutdown(l.guard.socket, unix.SHUT_WR)
	}
	signalAll(unix.SIGCONT, l.guardProcess)
	eventually(l.t, "the command's end", func() bool { return !lives(l.command) })
	return time.Since(died)
}

func eachSocketState(t *testing.T, test func(t *testing.T, staysOpen bool)) {
	for name, staysOpen := range map[string]bool{"the socket is closed": false, "the socket stays open": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, staysOpen)
		})
	}
}

func TestGuardWaitsForTheLastThread(t *testing.T) {
	t.Parallel()
	eachSocketState(t, func(t *testing.T, staysOpen bool) {
		l := startLastThread(t)
		if survived := l.die(time.Hour, staysOpen); survived < parentEndLimit {
			t.Errorf("the guard searched after %v, although its parent hadn't ended", survived)
		}
	})
}

// The thread outlasts the guard's patience, and ends a moment later. Only a search after that can find the step.
func TestNoCleanupBesideTheStepOfAHangingThread(t *testing.T) {
	t.Parallel()
	l := startLastThread(t)
	l.die(time.Hour, false)
	if l.cleansUp(l.guardProcess) && len(l.left()) > 0 {
		t.Errorf("the lease was released while %v ran", names(l.left()))
	}
}

func TestGuardWaitsNoLongerThanItsDeadline(t *testing.T) {
	t.Parallel()
	eventually(t, "a kill at the deadline", func() bool { // a busy machine may delay a single one
		l := startLastThread(t)
		l.thread.PID = os.Getpid() // this time, the thread has the guard as its child too
		return l.die(time.Millisecond, false) < parentEndLimit
	})
}

func TestGuardKillsAtTheDeadlineAndAfterTheLastThread(t *testing.T) {
	t.Parallel()
	eachSocketState(t, func(t *testing.T, staysOpen bool) {
		var l *lastThread
		// If a busy machine delays the thread beyond the limit, the guard promises nothing about the step.
		eventually(t, "a kill at the deadline", func() bool {
			l = startLastThread(t)
			began := time.Now()
			l.die(time.Millisecond, staysOpen)
			eventually(t, "the thread's end", func() bool { return !lives(l.thread) })
			return time.Since(began) < parentEndLimit
		})
		l.gone()
		if proc.Subreapers && !staysOpen {
			l.wantCleanup()
		}
	})
}

func TestGuardWaitsOnlyForItsOwnParent(t *testing.T) {
	t.Parallel()
	parent, err := proc.Get(stoppedProcess(t))
	if err != nil {
		t.Fatal(err)
	}
	w := guardProcess{orders: orders{parent: parent.PID, since: parent.Start}}
	if !w.parentRemains() {
		t.Error("the guard takes a living process for ended")
	}
	if earlier := (guardProcess{orders: orders{parent: parent.PID, since: parent.Start - 1}}); earlier.parentRemains() {
		t.Error("the guard would wait for a later process with its parent's PID")
	}
	killProcess(parent)
	eventually(t, "the guard to take a zombie for ended", func() bool { return !w.parentRemains() })
}
