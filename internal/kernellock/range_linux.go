//go:build !portable

package kernellock

import "golang.org/x/sys/unix"

// Range returns fcntl(2) with an open file description lock on some bytes. A length of 0 means all bytes from start.
func Range(fd int, start, length int64) Call {
	return func(how int) error {
		lock, command := unix.Flock_t{Type: unix.F_UNLCK, Start: start, Len: length}, unix.F_OFD_SETLKW
		if how&unix.LOCK_NB != 0 {
			command = unix.F_OFD_SETLK
		}
		switch how &^ unix.LOCK_NB {
		case unix.LOCK_EX:
			lock.Type = unix.F_WRLCK
		case unix.LOCK_SH:
			lock.Type = unix.F_RDLCK
		}
		return unix.FcntlFlock(uintptr(fd), command, &lock)
	}
}
