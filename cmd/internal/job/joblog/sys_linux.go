package joblog

import (
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// reopeningEmpties is true because >/dev/stderr opens the file anew, and so truncates it.
const reopeningEmpties = true

// hideReads keeps another run with the same log from taking our reads for those of a rotation. It needs root or the
// file's owner.
func hideReads(reader *os.File) { _, _ = unix.FcntlInt(reader.Fd(), unix.F_SETFL, unix.O_NOATIME) }

// lockForRestore keeps out other runs with the same log until writer is closed. It reports false if one of them is
// restoring the log. flock(2) would conflict with a script that uses its log as a lock file.
func lockForRestore(writer *os.File) bool {
	lastByte := unix.Flock_t{Type: unix.F_WRLCK, Start: math.MaxInt64, Len: 1}
	return unix.FcntlFlock(writer.Fd(), unix.F_OFD_SETLK, &lastByte) != unix.EAGAIN
}
