//go:build linux

package runner

import (
	"testing"

	"golang.org/x/sys/unix"
)

// haltAtExit keeps a killed process from ending until the test does, as if it waited for a CPU.
func haltAtExit(t *testing.T, pid int) {
	t.Helper()
	becomeTracer(t)
	if err := failure(unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_SEIZE, uintptr(pid), 0, unix.PTRACE_O_TRACEEXIT, 0, 0)); err != nil {
		t.Skipf("needs ptrace: %v", err)
	}
	t.Cleanup(func() { _ = unix.PtraceDetach(pid) })
}

// After a signal, su sends SIGKILL to a shell that ignores SIGTERM, and exits without waiting for it.
func TestPipelineOfADyingShellKeepsTheLock(t *testing.T) {
	t.Parallel()
	step := unique("sleep 301")
	r := newRun(t, "", "sh", "-c", `trap 'kill -9 $!; exit 130' INT; setsid sh -c '`+step+` | cat' & wait`)
	r.begin()
	r.has(step, "cat")
	haltAtExit(t, find(step)[0].Session)
	_ = r.Process.Signal(unix.SIGINT)
	r.awaitEvent(WaitingForBackground)
	if r.lockable() {
		t.Error("the lock does not cover the pipeline")
	}
}
