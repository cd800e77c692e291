// Package workdir lets a process leave its working directory, and still find the files that its settings name relative to
// that directory. dlock reads such files again when a password or a certificate has changed.
package workdir

import (
	"os"
	"path/filepath"
	"sync/atomic"
)

// former is the directory that Leave has left, or nil.
var former atomic.Pointer[string]

// Leave changes to the root directory, so that this process keeps no file system from being unmounted. Call it once.
// Tests call forget when they have finished.
func Leave() (forget func()) {
	if dir, err := os.Getwd(); err == nil {
		former.Store(&dir)
	}
	_ = os.Chdir("/")
	return func() { former.Store(nil) }
}

// Resolve returns a path to the file that path named before Leave.
func Resolve(path string) string {
	dir := former.Load()
	if dir == nil || path == "" || filepath.IsAbs(path) {
		return path
	}
	return *dir + "/" + path // after a symbolic link, only the kernel can resolve ".."
}

// ForProgram returns the exec.Cmd.Dir for a program that the settings name. If the former directory is gone, the program
// still runs, since it may not need that directory.
func ForProgram() string {
	dir := Resolve(".")
	if _, err := os.Stat(dir); err != nil || dir == "." {
		return ""
	}
	return dir
}
