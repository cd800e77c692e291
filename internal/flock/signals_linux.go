//go:build !portable

package flock

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// defaultSignals lets these signals end the process, as they end flock(1). Go would ignore them, or print its stacks.
func defaultSignals() {
	const sigsetSize = 8
	var action [16]uintptr // a struct sigaction with SIG_DFL
	for _, sig := range []unix.Signal{unix.SIGQUIT, unix.SIGABRT, unix.SIGUSR1, unix.SIGUSR2, unix.SIGALRM} {
		_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(&action)), 0, sigsetSize, 0, 0)
	}
}
