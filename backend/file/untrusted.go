package file

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/passwd"
)

// checkFile returns an error if the open file is not a regular file, or may be a trap of another user.
func (d *dir) checkFile(fd int, path string) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return failed("lock file", &fs.PathError{Op: "stat", Path: path, Err: err})
	}
	switch {
	case st.Mode&unix.S_IFMT == unix.S_IFDIR:
		return failed("lock file", describe(path, unix.EISDIR))
	case st.Mode&unix.S_IFMT != unix.S_IFREG:
		return failed("lock file", fmt.Errorf("%s is not a regular file; "+hintElsewhere, path))
	case st.Nlink > 1 && (d.shared() || d.owner != uint32(os.Geteuid())):
		return failed("lock file", fmt.Errorf("%s has a second name (hard link) and may be a trap; "+hintElsewhere, path))
	}
	return d.checkOwner(path, st.Uid)
}

// checkOwner returns an error for a file of another user in a sticky directory. Root and the owner of the
// directory are trusted.
func (d *dir) checkOwner(path string, uid uint32) error {
	if !d.sticky || uid == uint32(os.Geteuid()) || uid == d.owner || uid == 0 {
		return nil
	}
	return foreignFile(path, uid)
}

// foreignFile returns the error for a file of another user in a sticky directory.
func foreignFile(path string, uid uint32) error {
	return &backend.ServiceError{Kind: backend.ErrDenied, Final: true, Msg: fmt.Sprintf(
		"lock file: %s belongs to user id %d; to share locks between users, use a group-writable directory without the sticky bit (mode 2770)"+backend.MovesLocks, path, uid)}
}

// explain returns an error that says why the file name cannot be opened.
func (d *dir) explain(name string, err error) error {
	path := d.Name() + "/" + name
	var st unix.Stat_t
	switch {
	case !errors.Is(err, unix.EACCES) || unix.Fstatat(d.fd(), name, &st, unix.AT_SYMLINK_NOFOLLOW) != nil:
		return withOwner(d.Name(), describe(path, err))
	case d.sticky:
		return foreignFile(path, st.Uid)
	}
	return fmt.Errorf("%w; it belongs to %s. %s", describe(path, err), passwd.Describe(st.Uid), accessRemedy(path, st.Uid))
}

// hintElsewhere is the advice if something else has the name of a lock file.
const hintElsewhere = "use another lock name, or move it away if no program needs it"

// describe says what the path is if that is the reason why it cannot be opened.
func describe(path string, err error) error {
	switch {
	case errors.Is(err, unix.ELOOP):
		return fmt.Errorf("%s is a symbolic link, which dlock does not follow; "+hintElsewhere, path)
	case errors.Is(err, unix.EISDIR):
		return fmt.Errorf("%s is a directory; "+hintElsewhere, path)
	case errors.Is(err, unix.ENOTDIR):
		return fmt.Errorf("%s is not a directory; "+hintElsewhere, path)
	}
	return &fs.PathError{Op: "open", Path: path, Err: err}
}
