// Package flock is dlock flock. It has the command line, the locks and the exit codes of flock(1) from util-linux.
//
// Package early runs it before the client libraries are initialized. That works only as long as this package imports
// neither net nor os/exec, not even indirectly.
package flock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/kernellock"
)

// The exit codes of flock(1), from sysexits.h.
const (
	exitUsage        = 64
	exitCannotLock   = 65
	exitCannotOpen   = 66
	exitCannotRun    = 69
	exitSystem       = 71
	exitCannotCreate = 73
)

// Request is a command line that the caller of Run must answer.
type Request int

// The requests.
const (
	None Request = iota
	Help
	Version
)

// failure ends the program with a message.
type failure struct {
	code int
	msg  string
}

func fail(code int, format string, args ...any) *failure {
	return &failure{code, fmt.Sprintf(format, args...)}
}

// Name is the subcommand, and the name of a link that starts it.
const Name = "flock"

// Arguments returns the arguments for Run, if a whole command line of dlock asks for flock.
func Arguments(argv []string) (args []string, isFlock bool) {
	switch {
	case len(argv) > 0 && strings.HasSuffix("/"+argv[0], "/"+Name):
		return argv[1:], true
	case len(argv) > 1 && argv[1] == Name:
		return argv[2:], true
	}
	return nil, false
}

// Accepts reports whether Run would get past its command line. It opens nothing.
func Accepts(args []string) bool {
	_, f := parse(args)
	return f == nil
}

// Run executes the arguments after the word flock, and returns the exit code. With --no-fork, the command replaces this
// process. The command uses the descriptors of this process, and only messages go to stdout and stderr.
func Run(args []string, stdout, stderr io.Writer) (int, Request) {
	c, f := parse(args)
	if f != nil {
		fmt.Fprintf(stderr, "flock: %s\nflock: hint: see dlock flock --help\n", f.msg)
		return f.code, None
	}
	if c.request != None {
		return 0, c.request
	}
	code, f := c.run(stdout)
	if f == nil {
		return code, None
	}
	if f.msg != "" {
		fmt.Fprintln(stderr, "flock:", f.msg)
	}
	return f.code, None
}

func (c *commandLine) run(stdout io.Writer) (int, *failure) {
	defaultSignals()
	began := time.Now()
	if c.inherited {
		if f := c.report(stdout, began, c.lockInherited()); f != nil || len(c.command) == 0 {
			return 0, f
		}
		if c.closeFile {
			unix.CloseOnExec(c.descriptor)
		}
		return c.execute(stdout)
	}
	access := unix.O_RDONLY
	if c.fcntl && c.how == unix.LOCK_EX {
		access = unix.O_WRONLY
	}
	fd, f := c.open(access)
	if f != nil {
		return 0, f
	}
	err := c.lock(fd)
	if kernellock.NeedsWriting(err) && c.how != unix.LOCK_SH && unix.Access(c.target, unix.R_OK|unix.W_OK) == nil {
		unix.Close(fd)
		if fd, f = c.open(unix.O_RDWR); f != nil {
			return 0, f
		}
		err = c.lock(fd)
	}
	defer unix.Close(fd) // without unlocking it, since the command's background jobs keep the lock
	if f := c.report(stdout, began, err); f != nil {
		return 0, f
	}
	return c.execute(stdout)
}

// open opens the lock file. Without --close, the command inherits it.
func (c *commandLine) open(flags int) (int, *failure) {
	if c.closeFile {
		flags |= unix.O_CLOEXEC
	}
	fd, err := kernellock.Open(c.target, flags)
	code := exitCannotOpen
	switch err {
	case nil:
		return fd, nil
	case unix.ENOMEM, unix.EMFILE, unix.ENFILE:
		code = exitSystem
	case unix.EROFS, unix.ENOSPC:
		code = exitCannotCreate
	}
	return 0, fail(code, "cannot open lock file %q: %v", c.target, err)
}

// lockInherited locks a descriptor of the caller. If the caller has not opened it, the Go runtime may have a file with
// that number. Such a file is marked close-on-exec, which an inherited one never is.
func (c *commandLine) lockInherited() error {
	if flags, err := unix.FcntlInt(uintptr(c.descriptor), unix.F_GETFD, 0); err != nil || flags&unix.FD_CLOEXEC != 0 {
		return unix.EBADF
	}
	return c.lock(c.descriptor)
}

func (c *commandLine) lock(fd int) error {
	call := kernellock.Flock(fd)
	if c.fcntl {
		call = kernellock.Range(fd, c.start, c.length)
	}
	switch {
	case c.noWait, c.timeout == 0:
		return call.Do(c.how | unix.LOCK_NB)
	case c.timeout == forever:
		return call.Do(c.how)
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	return call.Wait(ctx, c.how)
}

// report turns the result of lock into a failure. Scripts search the lines of --verbose, so they are those of flock(1).
func (c *commandLine) report(stdout io.Writer, began time.Time, err error) *failure {
	busy, late := errors.Is(err, kernellock.ErrBusy), errors.Is(err, context.DeadlineExceeded)
	switch {
	case (busy || late) && !c.verbose:
		return &failure{code: c.conflictCode}
	case busy:
		return fail(c.conflictCode, "failed to get lock")
	case late:
		return fail(c.conflictCode, "timeout while waiting to get lock")
	case errors.Is(err, unix.ENOLCK), errors.Is(err, unix.ENOMEM):
		return fail(exitSystem, "cannot lock %q: %v", c.target, err)
	case err != nil:
		return fail(exitCannotLock, "cannot lock %q: %v", c.target, err)
	case c.verbose:
		fmt.Fprintf(stdout, "flock: getting lock took %.6f seconds\n", time.Since(began).Seconds())
	}
	return nil
}
