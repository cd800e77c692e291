//go:build !portable

package kernellock

import (
	"context"
	"errors"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// block makes the call once, on a separate thread, so that the kernel keeps the order of the waiters.
func (c Call) block(ctx context.Context, how int) error {
	var stop atomic.Bool
	thread := make(chan int, 1)
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		thread <- unix.Gettid()
		done <- c.until(&stop, how)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	stop.Store(true)
	if err := interrupt(<-thread, done); err == nil {
		_ = c(unix.LOCK_UN) // the call got the lock at this moment
	}
	return context.Cause(ctx)
}

func (c Call) until(stop *atomic.Bool, how int) error {
	var set, old unix.Sigset_t
	const bits = 8 * int(unsafe.Sizeof(set.Val[0]))
	set.Val[int(wakeUp-1)/bits] = 1 << (int(wakeUp-1) % bits)
	if unix.PthreadSigmask(unix.SIG_UNBLOCK, &set, &old) == nil { // our parent may have blocked all signals
		defer unix.PthreadSigmask(unix.SIG_SETMASK, &old, nil)
	}
	for {
		err := c(how)
		if !errors.Is(err, unix.EINTR) || stop.Load() {
			return err
		}
	}
}

// interrupt sends the wake-up signal to thread until its blocking call has returned. One signal may not
// be enough, since it may arrive just before the call.
func interrupt(thread int, done <-chan error) error {
	interruptible()
	for pause := 50 * time.Microsecond; ; pause = min(2*pause, 10*time.Millisecond) {
		_ = unix.Tgkill(os.Getpid(), thread, wakeUp)
		select {
		case err := <-done:
			return err
		case <-time.After(pause):
		}
	}
}

// wakeUp is a real-time signal that neither Go nor the C library uses.
const wakeUp = syscall.Signal(40)

// WakeUp is the signal that cancels a wait. Go handles it in each Go program. Code that may be linked into a C program
// must pass it to signal.Notify first.
var WakeUp os.Signal = wakeUp

// interruptible makes wakeUp a signal that interrupts system calls. Go installs its handlers with
// SA_RESTART, so the kernel would continue flock(2). This function removes that flag from Go's handler.
var interruptible = sync.OnceFunc(func() {
	// The kernel's struct sigaction starts with these two fields.
	var action struct {
		handler, flags uintptr
		rest           [14]uintptr
	}
	const restart, sigsetSize = 0x10000000, 8 // SA_RESTART, and the size of the kernel's sigset_t
	_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(wakeUp), 0, uintptr(unsafe.Pointer(&action)), sigsetSize, 0, 0)
	if errno == 0 {
		action.flags &^= restart
		_, _, errno = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(wakeUp), uintptr(unsafe.Pointer(&action)), 0, sigsetSize, 0, 0)
	}
	if errno != 0 {
		panic("kernellock: rt_sigaction: " + errno.Error())
	}
})
