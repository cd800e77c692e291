//go:build !linux || portable

package proc

import (
	"errors"
	"os"
	"slices"
)

// Subreapers is false: process 1 adopts all orphans on this system.
const Subreapers = false

// Family returns all processes, since this system has no cheaper way to find descendants.
func Family(...int) ([]Process, error) { return List() }

// ChildLookup returns a function that returns the children that a process has at this moment.
func ChildLookup() func(pid int) []int {
	list, _ := List()
	return func(pid int) []int { return pidsWhere(list, func(p Process) bool { return p.PPID == pid }) }
}

// InGroup returns the members of a process group.
func InGroup(group int) []int {
	if group == 0 {
		return nil
	}
	list, _ := List()
	return pidsWhere(list, func(p Process) bool { return p.PGID == group })
}

// Orphans returns the children of process 1 and of reapers.
func Orphans(reapers ...int) []int {
	list, _ := List()
	return pidsWhere(list, func(p Process) bool { return p.PPID == 1 || slices.Contains(reapers, p.PPID) })
}

func pidsWhere(list []Process, matches func(Process) bool) (pids []int) {
	for _, p := range list {
		if matches(p) {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// Tag returns 0, since this system has no tags.
func (Process) Tag() Tag { return 0 }

// SetTag does nothing here.
func SetTag(int, Tag) (old Tag) { return 0 }

// ReadTag returns 0 here.
func ReadTag(int) Tag { return 0 }

// Captured is unknown on this system.
func (Process) Captured() (pipe os.FileInfo, captured bool) { return nil, false }

// ReadsNull is unknown on this system.
func (Process) ReadsNull() bool { return false }

// workingDirectory returns our own, since this system doesn't tell. A script and the dlock that it calls share theirs.
func workingDirectory(int) string { return "." }

func openFiles(int) []string { return nil }

// WriteStderr is not supported here.
func WriteStderr(int, []byte) (int, error) { return 0, errors.ErrUnsupported }

// StatStderr is not supported here.
func StatStderr(int) (os.FileInfo, error) { return nil, errors.ErrUnsupported }

// LocalUser is unknown on these systems.
func LocalUser(int) (uid int, ok bool) { return 0, false }
