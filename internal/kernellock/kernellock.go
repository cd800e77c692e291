// Package kernellock takes the kernel's locks on open files, with a wait that can be cancelled.
//
// dlock flock uses it before most packages are initialized, so it imports few. See package flock.
package kernellock

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"
)

// ErrBusy means that another process has the lock.
var ErrBusy = errors.New("would block")

// Call is a system call that locks one open file. Its argument is that of flock(2): unix.LOCK_EX, unix.LOCK_SH or
// unix.LOCK_UN, with or without unix.LOCK_NB.
type Call func(how int) error

// Flock returns flock(2) for a descriptor.
func Flock(fd int) Call {
	return func(how int) error { return unix.Flock(fd, how) }
}

// Do makes the call, and repeats it after a signal. With unix.LOCK_NB, the error may be ErrBusy.
func (c Call) Do(how int) error {
	for {
		switch err := c(how); {
		case errors.Is(err, unix.EWOULDBLOCK):
			return ErrBusy
		case !errors.Is(err, unix.EINTR):
			return err
		}
	}
}

// Wait waits for the lock. If ctx ends first, it returns the context's cause, and the file is not locked.
func (c Call) Wait(ctx context.Context, how int) error {
	if err := c.Do(how | unix.LOCK_NB); !errors.Is(err, ErrBusy) {
		return err
	}
	return c.block(ctx, how)
}

// Open opens a file or directory as flock(1) does: it follows links, and creates a missing file with the permissions
// that the umask allows. The flags are added to those of open(2).
func Open(path string, flags int) (int, error) {
	flags |= unix.O_NOCTTY
	fd, err := unix.Open(path, flags|unix.O_CREAT, 0o666)
	// Linux also refuses O_CREAT for another user's file in a sticky directory (fs.protected_regular).
	if errors.Is(err, unix.EISDIR) || errors.Is(err, unix.EACCES) {
		if existing, again := unix.Open(path, flags, 0); again == nil {
			return existing, nil
		}
	}
	return fd, err
}

// NeedsWriting reports whether a lock may have failed because the file is open for reading only, as on NFS.
func NeedsWriting(err error) bool { return errors.Is(err, unix.EBADF) || errors.Is(err, unix.EIO) }
