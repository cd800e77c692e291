package file

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

// networkFS lists network file systems by the magic number that statfs(2) returns. On them, another
// host may not notice our flock(2).
var networkFS = map[uint32]string{
	0x6969:     "nfs",
	0x517B:     "smb",
	0xFF534D42: "cifs",
	0xFE534D42: "smb2",
	0x01021997: "9p",
	0x65735546: "fuse",
	0x5346414F: "afs",
	0x6B414653: "afs",
	0x00C36400: "ceph",
	0x0BD00BD0: "lustre",
	0x47504653: "gpfs",
	0x01161970: "gfs2",
	0x7461636F: "ocfs2",
	0x73757245: "coda",
	0x786F4256: "vboxsf",
	0x20030528: "pvfs2",
}

// unreliableFS lists file systems on which flock(2) may admit two holders, depending on their version and settings. They
// only cause a warning, because refusing them would stop jobs that run there today.
var unreliableFS = map[uint32]string{
	0x6A656A63: "a Docker Desktop bind mount",
	0x19830326: "BeeGFS",
}

// unreliableMount names the file system of d if it is one of these, and returns "" otherwise.
func (d *dir) unreliableMount() string {
	var st unix.Statfs_t
	if unix.Fstatfs(d.fd(), &st) != nil {
		return ""
	}
	return unreliableFS[uint32(st.Type)]
}

// refuseNetwork returns an error if the open directory is on a network file system.
func refuseNetwork(fd int, path string) error {
	var st unix.Statfs_t
	if err := unix.Fstatfs(fd, &st); err != nil {
		return failed("lock directory", &fs.PathError{Op: "statfs", Path: path, Err: err})
	}
	return refuseMagic(uint32(st.Type), path)
}

// refuseMagic returns an error for the magic number of a network file system.
func refuseMagic(magic uint32, path string) error {
	name, found := networkFS[magic]
	if !found {
		return nil
	}
	return networkError(path, name)
}

// hidesFiles reports whether path is on a read-only tmpfs. A sandbox mounts one over the directories that it hides, as
// systemd does with ProtectHome=tmpfs.
func hidesFiles(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && st.Type == unix.TMPFS_MAGIC && st.Flags&unix.ST_RDONLY != 0
}
