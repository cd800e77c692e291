// Package cache keeps what takes long to make, such as a compiled server, for later test runs.
package cache

import (
	"os"
	"path/filepath"
	"syscall"
)

func pathOf(name string) (string, error) {
	dir, err := os.UserCacheDir()
	return filepath.Join(dir, "dlock-test", name), err
}

// Has reports whether the file or directory with this name has been made.
func Has(name string) bool {
	path, err := pathOf(name)
	if err == nil {
		_, err = os.Stat(path)
	}
	return err == nil
}

// Get returns the path of a file or directory, and calls create if it doesn't exist yet. Other processes that need it wait.
func Get(name string, create func(path string) error) (string, error) {
	path, err := pathOf(name)
	if err != nil || Has(name) {
		return path, err
	}
	unlock, err := Lock(path)
	if err != nil {
		return "", err
	}
	defer unlock()
	if Has(name) {
		return path, nil
	}
	if err := os.RemoveAll(path + ".new"); err != nil { // left by a process that was killed
		return "", err
	}
	if err := create(path + ".new"); err != nil {
		return "", err
	}
	return path, os.Rename(path+".new", path)
}

// Lock waits until no other process is working on path.
func Lock(path string) (unlock func(), err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		f.Close()
		return nil, err
	}
	return func() { f.Close() }, nil
}
