//go:build !linux

package proc

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

var errUnknown = errors.New("processes cannot be listed on this system")

// List fails, because this system has no /proc.
func List() ([]Process, error) { return nil, errUnknown }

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

// Command is empty, because this system does not show command lines.
func Command(int) string { return "" }

// Name is unknown on this system.
func Name(int) string { return "" }

// Write is not supported here.
func Write(int, int, []byte) (int, error) { return 0, errors.ErrUnsupported }

// Family fails, like List.
func Family(...int) ([]Process, error) { return List() }

// InGroup returns nothing, since this system cannot list processes.
func InGroup(int) []int { return nil }
