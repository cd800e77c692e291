package debuglog

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dlock/dlock/internal/atomicfile"
)

// File returns a writer that appends to path. Only its writes open the file, since even that can hang. After the log has been
// rotated, they create a new one.
func File(path string) io.Writer {
	if dir, err := os.Getwd(); err == nil && !filepath.IsAbs(path) {
		path = dir + "/" + path // the keeper leaves its directory
	}
	return &file{path: path}
}

type file struct {
	path string
	open *os.File // may be nil
}

func (f *file) Write(line []byte) (n int, err error) {
	if err = f.reopen(); err == nil {
		n, err = f.open.Write(line)
	}
	if errors.Is(err, syscall.ENXIO) {
		return n, errors.New("nothing reads from it")
	}
	if withPath, ok := errors.AsType[*fs.PathError](err); ok {
		return n, withPath.Err
	}
	return n, err
}

// reopen opens the file that the path leads to now, unless it's already open.
func (f *file) reopen() (err error) {
	if f.open != nil {
		opened, _ := f.open.Stat() // after an error, the files count as different
		named, _ := os.Stat(f.path)
		if os.SameFile(opened, named) {
			return nil
		}
		f.open.Close()
	}
	// The keeper and nested runs may use the same number for another file, such as a lock.
	if d, _ := atomicfile.FindDescriptor(f.path); d.Own && d.Number > syscall.Stderr {
		return errors.New("it needs a file name instead of a descriptor")
	}
	f.open, err = os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0o600)
	return err
}
