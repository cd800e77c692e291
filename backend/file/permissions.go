package file

import (
	"errors"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// filePerm returns the permissions of a new file, before the umask. In a sticky directory such as /var/lock, other
// users may read a lock file, so that their flock(1) works as if flock had created it.
func (d *dir) filePerm(name string) uint32 {
	if d.sticky && strings.HasSuffix(name, lockSuffix) {
		return 0o644
	}
	return d.perm & 0o666
}

// setPermissions gives a file of this user in a shared directory the permissions that others need,
// whatever the umask is. The file may be new, or the process that created it was killed before it could do
// this. A file with content keeps its permissions, since flock(1) also locks files that contain data.
func (d *dir) setPermissions(fd int, perm uint32) {
	var st unix.Stat_t
	if d.perm&0o022 == 0 || unix.Fstat(fd, &st) != nil || st.Uid != uint32(os.Geteuid()) {
		return
	}
	if st.Mode&unix.S_IFMT == unix.S_IFREG && (st.Nlink > 1 || st.Size > 0) {
		return
	}
	if d.perm&0o020 != 0 && int(st.Gid) != d.gid {
		_ = unix.Fchown(fd, -1, d.gid)
	}
	if uint32(st.Mode)&0o7777&perm != perm && unix.Fchmod(fd, perm) != nil {
		_ = unix.Fchmod(fd, perm&^unix.S_ISGID) // systemd's DynamicUser and RestrictSUIDSGID forbid this bit
	}
}

// setOwner changes the owner of a file that root has just created in a user's directory to that user, or of an empty
// directory. Otherwise the user could not use the lock. Do not call it for older files: a user could move a file of
// root to this place, and would get it.
func (d *dir) setOwner(fd int) {
	if d.ofUser() {
		_ = unix.Fchown(fd, int(d.owner), d.gid)
	}
}

// ofUser reports whether this process belongs to root, but the directory to another user.
func (d *dir) ofUser() bool { return os.Geteuid() == 0 && d.owner != 0 && !d.shared() }

// isEmpty reports whether an open directory is empty. Nobody may have read from the descriptor before.
func isEmpty(fd int) bool {
	entries := make([]byte, 4096)
	n, err := unix.ReadDirent(fd, entries)
	if err != nil {
		return false
	}
	_, count, _ := unix.ParseDirent(entries[:n], 1, nil) // does not count . and ..
	return count == 0
}

// openPatiently opens a file of d, and tries again for 100 ms if permission is denied. Another user, or root, may have just
// created the file, and not yet set its permissions or owner.
func (d *dir) openPatiently(name string, flags int) (int, error) {
	others := d.perm&0o022 != 0 || int(d.owner) == os.Geteuid()
	for range 20 {
		fd, err := unix.Openat(d.fd(), name, flags, 0)
		if !errors.Is(err, unix.EACCES) || !others {
			return fd, err
		}
		time.Sleep(5 * time.Millisecond)
	}
	return unix.Openat(d.fd(), name, flags, 0)
}
