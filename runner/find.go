package runner

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Exit codes of shells for commands that could not be started.
const (
	codeCannotExecute = 126
	codeNotFound      = 127
)

// StartError says why a command could not be started.
type StartError struct {
	Name string
	Code int // exit code: 126 cannot be executed, 127 not found
	Err  error
}

func (e *StartError) Error() string { return fmt.Sprintf("%s: %v", e.Name, e.Err) }

// Unwrap returns the reason.
func (e *StartError) Unwrap() error { return e.Err }

// Find looks up a command as execvp does: in PATH, or as a path if the name contains a slash.
// The error is a *StartError.
func Find(name string) (path string, err error) {
	if strings.Contains(name, "/") {
		if err := executable(name); err != nil {
			return "", notStartable(name, err)
		}
		return name, nil
	}
	reason := error(unix.ENOENT)
	if name != "" { // an empty name would find the directory itself
		for _, dir := range searchPath() {
			path := dir + "/" + name
			err := executable(path)
			if err == nil {
				return path, nil
			}
			if !missing(err) {
				reason = err // a later directory may have one that works
			}
		}
	}
	return "", notStartable(name, reason)
}

// searchPath returns the directories of PATH. An empty entry means the working directory.
func searchPath() []string {
	path, set := os.LookupEnv("PATH")
	if !set {
		path = "/bin:/usr/bin"
	}
	dirs := strings.Split(path, ":")
	for i, dir := range dirs {
		if dir == "" {
			dirs[i] = "."
		}
	}
	return dirs
}

// executable returns the reason why we cannot execute a file, or nil.
func executable(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return unix.EISDIR
	case !info.Mode().IsRegular():
		return unix.EACCES
	}
	if err := unix.Faccessat(unix.AT_FDCWD, path, unix.X_OK, unix.AT_EACCESS); err != nil {
		return err
	}
	return nil
}

func missing(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR)
}

// notStartable turns an error of the system into a StartError.
func notStartable(name string, err error) *StartError {
	switch {
	case missing(err):
		return &StartError{name, codeNotFound, errors.New("command not found")}
	case errors.Is(err, unix.EISDIR):
		return &StartError{name, codeCannotExecute, errors.New("is a directory")}
	}
	return &StartError{name, codeCannotExecute, fmt.Errorf("cannot be executed: %w", describeErrno(err))}
}

// describeErrno leaves the path out of an error, and names the limit that was reached.
func describeErrno(err error) error {
	var number unix.Errno
	if !errors.As(err, &number) {
		return err
	}
	if number == unix.EAGAIN {
		return fmt.Errorf("the limit on processes is reached (ulimit -u, or pids.max of the control group): %w", number)
	}
	return number
}

// FirstLine returns the beginning of a file up to its first line break, or nil if the file cannot be read.
func FirstLine(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	head := make([]byte, 256)
	n, _ := io.ReadFull(f, head)
	line, _, _ := bytes.Cut(head[:n], []byte("\n"))
	return line
}

// checkInterpreter returns an error if a file is a script whose interpreter does not exist.
func checkInterpreter(path string) error {
	line, isScript := bytes.CutPrefix(FirstLine(path), []byte("#!"))
	words := bytes.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == '\t' })
	if !isScript || len(words) == 0 {
		return nil
	}
	if _, err := os.Stat(string(words[0])); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("its interpreter %q is missing", words[0])
	}
	return nil
}
