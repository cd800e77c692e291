package runner

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/flock"
	"github.com/dlock/dlock/internal/proc"
)

// handle refers to one process. With a pidfd, it never refers to a later process with the same number.
type handle struct {
	proc.Process
	pidfd int // -1 where the kernel has none
}

// lookAgain is the shortest polling interval where the kernel does not report the end of a process.
const lookAgain = 10 * time.Millisecond

// awaitEnd returns when the process has ended, when descriptor in can be read (if it is not -1), or after the time-out.
func (h handle) awaitEnd(in int, timeout time.Duration) {
	// poll(2) skips negative descriptors.
	fds := []unix.PollFd{{Fd: int32(in), Events: unix.POLLIN}, {Fd: int32(h.pidfd), Events: unix.POLLIN}}
	began := time.Now()
	for waited := time.Duration(0); waited < timeout && lives(h.Process); waited = time.Since(began) {
		pause := timeout - waited
		if h.pidfd < 0 {
			pause = min(pause, max(lookAgain, waited/2))
		}
		if poll(fds, pause) {
			return
		}
	}
}

// exists reports whether the command has a process group.
func (g group) exists() bool { return g.id != 0 }

// alive reports whether the group has a member, even a zombie.
func (g group) alive() bool { return g.exists() && !errors.Is(g.signal(0), unix.ESRCH) }

// hidden reports whether the group may have members that no list shows. With hidepid (proc(5)), process 1 is hidden too.
func (g group) hidden() bool {
	visible := func(pid int) bool { _, err := proc.Get(pid); return err == nil }
	return g.alive() && (!visible(1) || !slices.ContainsFunc(proc.InGroup(g.id), visible))
}

// memberSearch tells a group that runs from a group of zombies, where no list shows the members. It must try every PID,
// which can take seconds. So it first gives the parents of zombies a second to reap them, and remembers its result.
type memberSearch struct {
	member int       // that ran at the last search
	due    time.Time // of the next search, or zero
	ended  bool
}

// finds reports whether the group may have a member other than a zombie.
func (s *memberSearch) finds(g group) bool {
	switch {
	case s.ended || !g.alive():
		return false
	case g.hasRunning(s.member):
	case s.due.IsZero():
		s.due = time.Now().Add(time.Second)
	case time.Now().After(s.due):
		member := g.findMember()
		*s = memberSearch{member: member, ended: member == 0}
	}
	return !s.ended
}

// findMember returns a member that runs, or 0. It goes round twice, since a member may start a child with a PID that was
// tried already, and then end.
func (g group) findMember() int {
	pids := 1 << 22 // the most that any system allows
	limit, _ := os.ReadFile("/proc/sys/kernel/pid_max")
	_, _ = fmt.Sscan(string(limit), &pids)
	for i := 0; i < 2*pids && (i%4096 != 0 || g.alive()); i++ {
		if pid := (g.id + i) % pids; g.hasRunning(pid) {
			return pid
		}
	}
	return 0
}

// hasRunning reports whether a process runs and is a member. If the kernel refuses to name its group, it counts as one.
func (g group) hasRunning(pid int) bool {
	id, err := unix.Getpgid(pid)
	return pid != 0 && err != unix.ESRCH && (err != nil || id == g.id) && runs(pid)
}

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

// groupID is a process group whose leader was seen a moment ago.
type groupID int

func (id groupID) signal(sig syscall.Signal) error { return unix.Kill(-int(id), sig) }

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

// living removes zombies and helpers.
func living(list []proc.Process) []proc.Process {
	var alive []proc.Process
	for _, p := range list {
		if !p.Zombie && p.PID != os.Getpid() && !isHelper(p) {
			alive = append(alive, p)
		}
	}
	return alive
}

// isGuard reports whether a process is the guard process of any dlock run.
func isGuard(p proc.Process) bool {
	args, _ := dlockArgs(p)
	return slices.Equal(args, []string{guardName})
}

// isNested reports whether a process is another dlock run. That run passes SIGTERM on to its
// own command, which dlock flock does not.
func isNested(p proc.Process) bool {
	args, isDlock := dlockArgs(p)
	_, isFlock := flock.Arguments(args)
	return isDlock && !isFlock && !namesHelper(args)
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
