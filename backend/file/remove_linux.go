//go:build !portable

package file

import (
	"os"

	"golang.org/x/sys/unix"
)

// mayBeOpenElsewhere returns false if no other process has the file open, since the kernel only grants a write lease then.
// It also refuses one on another user's file, and on some file systems.
func mayBeOpenElsewhere(f *os.File) bool {
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return true
	}
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // closing the file would do that too
	return false
}
