package runner

import (
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/flock"
	"github.com/dlock/dlock/internal/proc"
)

// alive reports whether the group has a member, even a zombie.
func (g group) alive() bool { return !errors.Is(g.signal(0), unix.ESRCH) }

// deliver sends a signal. If the signal may ask a process to end, deliver also sends SIGCONT, as
// timeout(1) does, because a stopped process cannot react. The shell stops a background job
// that reads from the terminal.
func deliver(sig syscall.Signal, to interface{ signal(syscall.Signal) error }) error {
	err := to.signal(sig)
	if sig != unix.SIGWINCH && sig != unix.SIGCONT {
		_ = to.signal(unix.SIGCONT)
	}
	return err
}

// ownChild is the PID of a child that was not reaped yet, and so belongs to no other process.
type ownChild int

func (pid ownChild) signal(sig syscall.Signal) error { return unix.Kill(int(pid), sig) }

// exists reports whether the command has a process group.
func (g group) exists() bool { return g.id != 0 }

// mark adds the numbers of processes to a set.
func mark(set map[int]bool, list []proc.Process) {
	for _, p := range list {
		set[p.PID] = true
	}
}

// lives reports whether a process has not ended.
func lives(p proc.Process) bool {
	h, alive := openHandle(p)
	if alive {
		h.release()
	}
	return alive
}

// living removes zombies and guard processes.
func living(list []proc.Process) []proc.Process {
	var alive []proc.Process
	for _, p := range list {
		if !p.Zombie && p.PID != os.Getpid() && !isGuard(p) {
			alive = append(alive, p)
		}
	}
	return alive
}

// isGuard reports whether a process is the guard process of any dlock run. Guard processes are
// never killed: they end when their work is done.
func isGuard(p proc.Process) bool {
	args, _ := dlockArgs(p)
	return slices.Equal(args, []string{guardName})
}

// isNested reports whether a process is another dlock run. That run passes SIGTERM on to its
// own command, which dlock flock does not.
func isNested(p proc.Process) bool {
	args, isDlock := dlockArgs(p)
	_, isFlock := flock.Arguments(args)
	return isDlock && !isFlock && !slices.Equal(args, []string{guardName})
}

// dlockArgs returns the command line of a process, if that runs dlock.
func dlockArgs(p proc.Process) (args []string, isDlock bool) {
	if !sameProgram(p.PID) { // first, since reading a command line waits for a process that is busy with its memory
		return nil, false
	}
	return proc.Arguments(p.PID), true
}

// sameProgram reports whether a process runs dlock, perhaps another copy or version: a package
// may have been upgraded since this process started.
func sameProgram(pid int) bool {
	theirs := programName(pid)
	return theirs != "" && theirs == ownName()
}

var ownName = sync.OnceValue(func() string { return programName(os.Getpid()) })

// programName returns the name of the file that a process executes, or nothing if it is hidden.
func programName(pid int) string {
	_, name := path.Split(proc.Executable(pid))
	return name
}

// carries reports whether the environment that a process started with contains the mark.
func carries(p proc.Process, mark string) bool {
	return mark != "" && strings.Contains(proc.Environment(p.PID), mark)
}
