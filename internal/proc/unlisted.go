//go:build !linux && !darwin

package proc

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

var errUnknown = errors.New("processes cannot be listed on this system")

// List fails, because this system has no /proc.
func List() ([]Process, error) { return nil, errUnknown }

// Listable reports false.
func Listable() bool { return false }

// Namespace is empty, because this system has only one.
func Namespace() string { return "" }

// Get returns the group of any process, and the parent of this one.
func Get(pid int) (Process, error) {
	pgid, err := unix.Getpgid(pid)
	if err != nil {
		return Process{}, err
	}
	p := Process{PID: pid, PGID: pgid}
	if pid == os.Getpid() {
		p.PPID = os.Getppid()
	}
	return p, nil
}

// Forked is unknown on this system.
func (Process) Forked() bool { return false }

// Ignores is unknown on this system.
func (Process) Ignores(syscall.Signal) bool { return false }

// Dying is unknown on this system.
func (Process) Dying() bool { return false }

// Now returns 0, the Start of all processes on this system.
func Now() uint64 { return 0 }

func readProcArgs(int) ([]byte, error) { return nil, errUnknown }

// ShortName is unknown on this system.
func ShortName(int) string { return "" }

// ExecutableName is unknown on this system.
func ExecutableName(int) string { return "" }
