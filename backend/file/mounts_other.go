//go:build !linux

package file

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

// refuseNetwork returns an error if the open directory is on a network file system.
func refuseNetwork(fd int, path string) error {
	var st unix.Statfs_t
	if err := unix.Fstatfs(fd, &st); err != nil {
		return failed("lock directory", &fs.PathError{Op: "statfs", Path: path, Err: err})
	}
	if st.Flags&unix.MNT_LOCAL != 0 {
		return nil
	}
	return networkError(path, unix.ByteSliceToString(st.Fstypename[:]))
}

// hidesFiles returns false, since this system does not tell.
func hidesFiles(string) bool { return false }

// privateTo returns "", since this system does not tell.
func (d *dir) privateTo() string { return "" }

// unreliableMount returns "", since the known ones exist only on Linux.
func (d *dir) unreliableMount() string { return "" }
