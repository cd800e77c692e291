// Package homefile reads the settings of Amazon's and Kubernetes' tools below HOME.
//
// Without HOME, it looks in the working directory, as kubectl does, because the account's home could name another service and
// so move locks. Such settings can name a program to run, so there they must belong to root or to this user.
package homefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/internal/passwd"
	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/internal/workdir"
)

// ErrUntrusted means that a file in the working directory belongs to another user.
var ErrUntrusted = errors.New("HOME is not set")

// HasHome reports whether HOME is set.
func HasHome() bool { return os.Getenv("HOME") != "" }

// Path returns the path of a file such as ".aws/config".
func Path(name string) string { return filepath.Join(os.Getenv("HOME"), name) }

// Read returns the text of a file such as ".aws/config".
func Read(name string) ([]byte, error) {
	if HasHome() {
		return limited.ReadText(Path(name), limited.ConfigFile)
	}
	if info, err := os.Stat(workdir.Resolve(name)); err == nil && info.Mode()&fs.ModeNamedPipe != 0 { // opening it may block
		if err := checkOwner(name, info); err != nil {
			return nil, err
		}
	}
	f, err := os.Open(workdir.Resolve(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if err := checkOwner(name, info); err != nil {
		return nil, err
	}
	for _, path := range []string{name, filepath.Dir(name)} {
		if link, err := os.Lstat(workdir.Resolve(path)); err == nil && link.Mode()&fs.ModeSymlink != 0 {
			if err := checkOwner(path, link); err != nil {
				return nil, err
			}
		}
	}
	return limited.ReadOpenText(f, limited.ConfigFile)
}

func checkOwner(name string, info fs.FileInfo) error {
	owner := info.Sys().(*syscall.Stat_t).Uid
	if owner == 0 || int(owner) == os.Geteuid() {
		return nil
	}
	dir, _ := filepath.Abs(workdir.Resolve(".")) // the file was just opened there
	return fmt.Errorf("%w, and %s belongs to %s. If you trust that user, set HOME=%s to keep your locks; another value may move them",
		ErrUntrusted, filepath.Join(dir, name), passwd.Describe(owner), text.ShellQuote(dir))
}

// Note continues an error about missing settings. It is empty if HOME is set.
func Note(dir string) string {
	if HasHome() {
		return ""
	}
	return ". HOME is not set, so dlock looked for " + dir + " in the working directory"
}
