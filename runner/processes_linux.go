package runner

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) }

// isGuard reports whether a process is the guard process of any dlock run. Guard processes are
// never killed: they end when their work is done.
func isGuard(p proc.Process) bool {
	args, err := os.ReadFile(procDir(p.PID) + "/cmdline")
	return err == nil && string(args) == guardName+"\x00" && sameProgram(p.PID)
}

// isNested reports whether a process is another dlock run. That run passes SIGTERM on to its
// own command.
func isNested(p proc.Process) bool { return sameProgram(p.PID) && !isGuard(p) }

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
func (l *loop) hasChildren() bool {
	// The kernel lists children by thread. This thread started the command, and the first
	// thread of the process adopts orphans.
	for _, thread := range []int{os.Getpid(), unix.Gettid()} {
		children, err := proc.Children(thread)
		if err != nil {
			return true // the kernel was built without this
		}
		for _, pid := range children {
			if !l.guard.is(pid) && !l.earlierChildren[pid] {
				return true
			}
		}
	}
	return false
}

// hasOtherGuard reports whether we have adopted the guard process of a nested dlock run that was killed. It still kills
// what is left of that run.
func (l *loop) hasOtherGuard() bool {
	if !l.hasChildren() {
		return false // the usual case, and a cheap one
	}
	list, _ := proc.Family(os.Getpid())
	return slices.ContainsFunc(list, func(p proc.Process) bool {
		return p.PPID == os.Getpid() && !p.Zombie && !l.guard.is(p.PID) && !l.earlierChildren[p.PID] && isGuard(p)
	})
}

// descendants returns our living descendants, without guard processes and earlier children.
// Because this process is a subreaper, they include processes whose parents have ended. It
// skips the descendants of a process for which leave returns true, but not the process.
func (l *loop) descendants(leave func(proc.Process) bool) ([]proc.Process, error) {
	list, err := proc.Family(os.Getpid())
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(p proc.Process) bool { return l.earlierChildren[p.PID] })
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

// targets returns the processes that the guard must kill, with their descendants. If the parent is alive but late,
// those are its descendants. If it has ended, they are the command and its group. Every process with the mark is a
// target too, if the search finds it. After the end of the parent, targets stops them all with SIGSTOP: once a process
// was killed, nobody can tell which ones it had started.
func (w *guardProcess) targets(find search) []proc.Process {
	list, err := find()
	if err != nil {
		return w.known()
	}
	list = slices.DeleteFunc(list, func(p proc.Process) bool {
		return p.Start < w.orders.since && (w.orphan || p.PID != w.orders.parent)
	})
	groupAlive := w.group.exists() && w.group.alive()
	self, _ := proc.Get(os.Getpid())
	w.loading = slices.DeleteFunc(slices.Clone(list), func(p proc.Process) bool {
		return !p.Executing || p.Zombie || self.Executing // gVisor shows all processes like this
	})
	wanted := map[int]proc.Process{}
	add := func(list ...proc.Process) {
		for _, p := range living(list) {
			wanted[p.PID] = p
		}
	}
	for _, p := range list {
		_, found := wanted[p.PID]
		switch {
		case found || p.PID == os.Getpid():
			continue
		case p.PID == w.orders.parent && !w.orphan:
		case groupAlive && p.PGID == w.group.id,
			p.PID == w.orders.pid && p.Start == w.orders.start,
			!p.Zombie && carries(p, w.orders.mark):
			add(p)
		default:
			continue
		}
		add(proc.Descendants(list, p.PID, nil)...)
	}
	stopped := w.stopped && groupAlive && len(w.tree.members) == 0 // so none could start a process since then
	for _, p := range wanted {
		stopped = stopped && p.PGID == w.group.id
	}
	if !w.orphan || stopped {
		return slices.Collect(maps.Values(wanted))
	}
	maps.Copy(wanted, w.tree.members) // found before; their parents may be dead by now
	if w.tree.members = wanted; len(wanted) == 0 {
		return nil
	}
	members, _ := w.tree.freeze()
	return members
}
