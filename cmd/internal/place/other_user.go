package place

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dlock/dlock/internal/envfile"
	"github.com/dlock/dlock/internal/limited"
)

// readOtherUsersURL reads the backend file of another user's line. That user may be able to replace the file at any moment, so
// it pins the directory, which keeps a new link from leading root to a device, and never waits for a pipe.
func readOtherUsersURL(path string) (string, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}
	parent, name := filepath.Split(resolved) // the final slash refuses anything but a directory
	dir, err := os.OpenRoot(parent)
	if err != nil {
		return "", err
	}
	defer dir.Close()
	before, err := dir.Lstat(name)
	if err != nil || !before.Mode().IsRegular() || before.Size() == 0 { // streams in /proc look like empty files
		return "", err
	}
	f, err := dir.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if opened, err := f.Stat(); err != nil || !opened.Mode().IsRegular() {
		return "", fmt.Errorf("%s was replaced", path)
	}
	content, err := limited.ReadOpenText(f, limited.SmallFile)
	if err != nil {
		return "", err
	}
	return envfile.Value(string(content), "DLOCK_BACKEND")
}
