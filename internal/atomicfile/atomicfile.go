// Package atomicfile replaces files, so that readers see either the old or the new text.
//
// It never replaces the name of a file descriptor, such as /dev/stdout. It writes to that descriptor instead.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Check returns an error if Write cannot work. Call it before inherited descriptors are made close-on-exec.
func Check(path string) error {
	if path == "" {
		return errors.New("the file name is empty")
	}
	if d, found := FindDescriptor(path); found {
		return d.check()
	}
	if isSpecial(path) {
		return fmt.Errorf("%s is not a regular file", path)
	}
	return writable(filepath.Dir(path), unix.W_OK|unix.X_OK)
}

func isSpecial(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

func writable(path string, mode uint32) error {
	if err := unix.Access(path, mode); err != nil {
		return &os.PathError{Op: "write to", Path: path, Err: err}
	}
	return nil
}

// Remove removes a file that Write would replace. It leaves devices and the names of descriptors alone.
func Remove(path string) error {
	if _, found := FindDescriptor(path); found || isSpecial(path) {
		return nil
	}
	return os.Remove(path)
}

// Replaces reports whether Write would replace an existing file.
func Replaces(path string) bool {
	if unix.Access(path, unix.F_OK) != nil {
		return false
	}
	_, found := FindDescriptor(path)
	return !found
}

// Write replaces the file atomically. It keeps the permissions of a file of this user.
func Write(path string, text []byte) error {
	return Stream(path, func(w io.Writer) error {
		_, err := w.Write(text)
		return err
	})
}

// Stream is like Write, for a text that need not fit into memory.
func Stream(path string, write func(io.Writer) error) error {
	if d, found := FindDescriptor(path); found {
		return d.stream(write)
	}
	return replace(path, 0o666, func(f *os.File) error {
		var old unix.Stat_t
		if unix.Lstat(path, &old) == nil && old.Mode&unix.S_IFMT == unix.S_IFREG && int(old.Uid) == os.Geteuid() {
			keepGroup(f, old)
			_ = f.Chmod(os.FileMode(old.Mode).Perm())
		}
		return write(f)
	})
}

// keepGroup gives f the old file's group if only that lets its members read it. It avoids any other chown(2), for which
// systemd's SystemCallFilter=~@privileged kills the process.
func keepGroup(f *os.File, old unix.Stat_t) {
	var now unix.Stat_t
	needsGroup := old.Mode&(unix.S_IRGRP|unix.S_IROTH) == unix.S_IRGRP
	if needsGroup && unix.Fstat(int(f.Fd()), &now) == nil && now.Gid != old.Gid {
		_ = f.Chown(-1, int(old.Gid)) // only root and the group's members may
	}
}

// WritePrivate is like Write, but only this user may read the file, and the text survives a reboot.
func WritePrivate(path string, text []byte) error {
	if _, found := FindDescriptor(path); found {
		return Write(path, text)
	}
	err := replace(path, 0o600, func(f *os.File) error {
		_ = f.Chmod(0o600) // whatever the umask is
		_, err := f.Write(text)
		return errors.Join(err, f.Sync())
	})
	if dir, failed := os.Open(filepath.Dir(path)); failed == nil {
		_ = dir.Sync() // not all file systems can
		dir.Close()
	}
	return err
}

// replace lets fill write a temporary file with these permissions, which then takes the place of path.
func replace(path string, perm os.FileMode, fill func(*os.File) error) error {
	if err := Check(path); err != nil { // do not replace a device
		return err
	}
	temp := filepath.Join(filepath.Dir(path), fmt.Sprintf(".%.100s.%d.tmp", filepath.Base(path), os.Getpid()))
	_ = os.Remove(temp) // left by a killed process with the same pid
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	if err == nil {
		err = errors.Join(fill(f), f.Close())
	}
	if err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		_ = os.Remove(temp)
	}
	return err
}
