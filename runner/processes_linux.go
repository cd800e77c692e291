package runner

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/flock"
	"github.com/dlock/dlock/internal/proc"
)

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) }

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
	line, _ := os.ReadFile(procDir(p.PID) + "/cmdline")
	return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00"), true
}

// carries reports whether the environment that a process started with contains the mark.
func carries(p proc.Process, mark string) bool {
	env, err := os.ReadFile(procDir(p.PID) + "/environ")
	return err == nil && mark != "" && bytes.Contains(env, []byte(mark))
}

// ownChildren returns the children that this process already has. A script has some after `job
// & exec dlock …`, and they do not belong to the command.
func ownChildren() map[int]bool {
	err := unix.Waitid(unix.P_ALL, 0, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	if errors.Is(err, unix.ECHILD) {
		return nil // the usual case, and a cheap one
	}
	children := map[int]bool{}
	list, _ := proc.Family(os.Getpid())
	for _, p := range list {
		if p.PPID == os.Getpid() {
			children[p.PID] = true
		}
	}
	return children
}

// hasChildren reports whether there are children that belong to the command. It does not search
// for their descendants, and may return true by mistake.
func (c *child) hasChildren() bool {
	// The kernel lists children by thread. This thread started the command, and the first
	// thread of the process adopts orphans.
	for _, thread := range []int{os.Getpid(), unix.Gettid()} {
		children, err := proc.Children(thread)
		if err != nil {
			return true // the kernel was built without this
		}
		for _, pid := range children {
			if !c.guard.is(pid) && !c.earlierChildren[pid] {
				return true
			}
		}
	}
	return false
}

// hasOtherGuard reports whether we have adopted the guard process of a nested dlock run that was killed. It still kills
// what is left of that run.
func (c *child) hasOtherGuard() bool {
	if !c.hasChildren() {
		return false // the usual case, and a cheap one
	}
	list, _ := proc.Family(os.Getpid())
	return slices.ContainsFunc(list, func(p proc.Process) bool {
		return p.PPID == os.Getpid() && !p.Zombie && !c.guard.is(p.PID) && !c.earlierChildren[p.PID] && isGuard(p)
	})
}

// descendants returns our living descendants, without guard processes and earlier children.
// Because this process is a subreaper, they include processes whose parents have ended. It
// skips the descendants of a process for which leave returns true, but not the process.
func (c *child) descendants(leave func(proc.Process) bool) ([]proc.Process, error) {
	list, err := proc.Family(os.Getpid())
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(p proc.Process) bool { return c.earlierChildren[p.PID] })
	return living(proc.Descendants(list, os.Getpid(), leave)), nil
}

// living removes zombies and guard processes.
func living(list []proc.Process) []proc.Process {
	var alive []proc.Process
	for _, p := range list {
		if !p.Zombie && !isGuard(p) {
			alive = append(alive, p)
		}
	}
	return alive
}
