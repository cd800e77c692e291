//go:build !portable

package file

import (
	"errors"

	"golang.org/x/sys/unix"
)

// exchange exchanges the names of two files. If name does not exist, or if the file system cannot
// exchange names, it renames spare to name.
func exchange(dir int, spare, name string) error {
	err := unix.Renameat2(dir, spare, dir, name, unix.RENAME_EXCHANGE)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) {
		err = unix.Renameat(dir, spare, dir, name)
	}
	return err
}
