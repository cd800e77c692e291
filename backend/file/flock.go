package file

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/kernellock"
)

// errWouldBlock means that another process has the kernel lock.
var errWouldBlock = kernellock.ErrBusy

// flockMode returns the kernel lock for a mode. Holders of slots share it, and the record counts them.
func flockMode(m backend.Mode) int {
	if m.Kind == backend.Exclusive {
		return unix.LOCK_EX
	}
	return unix.LOCK_SH
}

// lockFlags returns the flags to open a file of d that will be locked.
func (d *dir) lockFlags() int {
	if d.network {
		return unix.O_RDWR // NFS refuses exclusive locks on files that are open for reading only
	}
	return unix.O_RDONLY
}

// tryFlock locks a file of d without waiting, and creates the file if it is missing. The mode how is
// unix.LOCK_EX or unix.LOCK_SH. The error is errWouldBlock if another process has the lock.
func tryFlock(d *dir, name string, how int) (*os.File, error) {
	return flockFile(d, name, func(f *os.File) error { return flock(f, how|unix.LOCK_NB) })
}

// waitFlock is like tryFlock, but waits for the lock until ctx ends.
func waitFlock(ctx context.Context, d *dir, name string, how int) (*os.File, error) {
	return flockFile(d, name, func(f *os.File) error { return flockContext(ctx, f, how) })
}

// flockFile opens and locks a file. If the file was removed or replaced in the meantime, its lock
// excludes nobody, so flockFile starts again.
func flockFile(d *dir, name string, lock func(*os.File) error) (*os.File, error) {
	for {
		f, err := d.openFile(name, d.lockFlags()|unix.O_CREAT)
		if err != nil {
			return nil, err
		}
		if err := lock(f); err != nil {
			f.Close()
			return nil, err
		}
		if stillNamed(d, name, f) {
			return f, nil
		}
		f.Close()
	}
}

// stillNamed reports whether name in d is still the open file f.
func stillNamed(d *dir, name string, f *os.File) bool {
	var open, named unix.Stat_t
	return unix.Fstat(int(f.Fd()), &open) == nil &&
		unix.Fstatat(d.fd(), name, &named, unix.AT_SYMLINK_NOFOLLOW) == nil &&
		open.Dev == named.Dev && open.Ino == named.Ino
}

// flock calls flock(2), and returns errWouldBlock for EWOULDBLOCK.
func flock(f *os.File, how int) error { return kernellock.Flock(int(f.Fd())).Do(how) }

// flockContext waits for the kernel lock on f. If ctx ends first, it returns the context's cause.
func flockContext(ctx context.Context, f *os.File, how int) error {
	if err := flock(f, how|unix.LOCK_NB); !errors.Is(err, errWouldBlock) {
		return err
	}
	handleWakeUp()
	return kernellock.Flock(int(f.Fd())).Wait(ctx, how)
}

var handleWakeUp = sync.OnceFunc(func() {
	if kernellock.WakeUp != nil {
		signal.Notify(make(chan os.Signal, 1), kernellock.WakeUp)
	}
})

// unlock releases the kernel lock on f, even if a child process has inherited f, and closes f. It
// accepts nil.
func unlock(f *os.File) {
	if f != nil {
		_ = unix.Flock(int(f.Fd()), unix.LOCK_UN)
		f.Close()
	}
}
