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
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	guard, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return "", err
	}
	defer guard.Close()
	if err := syscall.Flock(int(guard.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}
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
