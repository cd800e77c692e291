package runner

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// withoutSuspension calls start, whose child is born with SIGTSTP blocked, and must call allowSuspension. Go waits for a child's
// execve in a state in which the kernel can't suspend this process. So after Ctrl-Z at that moment, the child would be suspended,
// and the shell would wait for this process forever.
func withoutSuspension(start func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before unix.Sigset_t
	_ = unix.PthreadSigmask(unix.SIG_BLOCK, suspendSignal(), &before) // only fails for invalid arguments
	start()
	_ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil)
}

func allowSuspension() { _ = unix.PthreadSigmask(unix.SIG_UNBLOCK, suspendSignal(), nil) }

func suspendSignal() *unix.Sigset_t {
	var set unix.Sigset_t
	set.Val[0] = 1 << (unix.SIGTSTP - 1)
	return &set
}
