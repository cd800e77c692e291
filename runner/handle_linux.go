//go:build !portable

package runner

import (
	"errors"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// handle refers to one process, and never to a later process with the same number.
type handle struct {
	proc.Process
	pidfd int // -1 where the kernel has none
}

// openHandle returns false if the process has ended.
func openHandle(p proc.Process) (handle, bool) {
	fd, err := unix.PidfdOpen(p.PID, 0)
	if errors.Is(err, unix.ESRCH) {
		return handle{}, false
	}
	if err != nil {
		fd = -1
	}
	h := handle{p, fd}
	now, err := proc.Get(p.PID)
	if errors.Is(err, errors.ErrUnsupported) {
		now, err = p, nil // without /proc there is only the number
		now.Zombie = fd < 0 && errors.Is(unix.Kill(p.PID, 0), unix.ESRCH)
	}
	if err != nil || now.Start != p.Start || now.Zombie {
		h.release()
		return handle{}, false
	}
	return h, true
}

func (h handle) release() {
	if h.pidfd >= 0 {
		unix.Close(h.pidfd)
	}
}

func (h handle) signal(sig syscall.Signal) error {
	if h.pidfd >= 0 {
		return unix.PidfdSendSignal(h.pidfd, sig, nil, 0)
	}
	return unix.Kill(h.PID, sig)
}

// reapLimit is how long result waits until the parent has collected the process.
const reapLimit = 100 * time.Millisecond

// result returns how a process ended that is not our child. Once its parent has reaped it, only Linux 6.15 and later
// know that.
func (h handle) result() Result {
	if status, known := h.ZombieStatus(); known {
		return resultOf(status)
	}
	if _, err := proc.Get(h.PID); err == nil {
		poll([]unix.PollFd{{Fd: int32(h.pidfd)}}, reapLimit) // POLLHUP
	}
	info := unix.PidfdInfo{Mask: unix.PIDFD_INFO_EXIT}
	if unix.IoctlPidfdInfo(h.pidfd, &info) != nil || info.Mask&unix.PIDFD_INFO_EXIT == 0 {
		return Result{CodeUnknown: true}
	}
	return resultOf(unix.WaitStatus(info.Exit_code))
}

// awaitEnd returns when one of the processes has ended, when descriptor in can be read (if it
// is not -1), or after the time-out.
func awaitEnd(handles []handle, in int, timeout time.Duration) {
	// poll(2) skips negative descriptors.
	fds := []unix.PollFd{{Fd: int32(in), Events: unix.POLLIN}}
	for _, h := range handles {
		fds = append(fds, unix.PollFd{Fd: int32(h.pidfd), Events: unix.POLLIN})
		if h.pidfd < 0 {
			timeout = min(timeout, lookAgain)
		}
	}
	poll(fds, timeout)
}

// lookAgain is the polling interval where the kernel does not report the end of a process.
const lookAgain = 10 * time.Millisecond

// group is a process group. The leader's pidfd, if the kernel has one, never refers to a later
// group with the same number.
type group struct{ id, pidfd int }

// openGroup returns the group of a leader. The leader must not have been reaped.
func openGroup(leader int) group {
	fd, err := unix.PidfdOpen(leader, 0)
	if err != nil {
		fd = -1
	}
	return group{leader, fd}
}

// hidden reports whether all members belong to another user. We may not signal them, and some
// machines hide them in /proc.
func (g group) hidden() bool { return errors.Is(g.signal(0), unix.EPERM) }

func (g group) signal(sig syscall.Signal) error {
	if g.pidfd >= 0 {
		err := unix.PidfdSendSignal(g.pidfd, sig, nil, unix.PIDFD_SIGNAL_PROCESS_GROUP)
		if err == nil || errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	return unix.Kill(-g.id, sig) // before Linux 6.9
}
