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
func Leave() {
	if dir, err := os.Getwd(); err == nil {
		former.Store(&dir)
	}
	_ = os.Chdir("/")
}

// Resolve returns a path to the file that path named before Leave.
func Resolve(path string) string {
	dir := former.Load()
	if dir == nil || path == "" || filepath.IsAbs(path) {
		return path
	}
	return *dir + "/" + path // after a symbolic link, only the kernel can resolve ".."
}
