//go:build !linux || portable

package runner

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// tracker remembers the processes of a command, since this process cannot adopt them when their parents end.
type tracker struct {
	seen map[int]uint64 // the start of each process, by PID
}

// track remembers the current processes. Call it before a signal may end their parents.
func (t *tracker) track(c *child) { _, _ = t.search(c) }

// search returns the living processes of the command, and remembers them.
func (t *tracker) search(c *child) ([]proc.Process, error) {
	list, err := proc.List()
	if err != nil {
		return nil, err
	}
	found := map[int]bool{}
	for _, p := range list {
		start, seen := t.seen[p.PID]
		known := seen && start == p.Start
		if !found[p.PID] && (known || c.recognizes(p)) {
			mark(found, append(proc.Descendants(list, p.PID, nil), p))
		}
	}
	list = living(slices.DeleteFunc(list, func(p proc.Process) bool { return !found[p.PID] }))
	t.seen = map[int]uint64{}
	for _, p := range list {
		t.seen[p.PID] = p.Start
	}
	return list, nil
}

// recognizes reports whether p is a process of the command, whichever parent it has.
func (c *child) recognizes(p proc.Process) bool {
	o := &c.guard.orders // only this goroutine changes the fields that are read here
	switch {
	case p.PID == c.pid && !c.exited, c.group.exists() && c.isMember(p):
		return true
	case p.Start < o.since || p.PID == os.Getpid():
		return false
	}
	return carries(p, o.mark) || o.leftInForeground(p)
}

// leftInForeground reports whether p is an orphan in the process group that the command shares with dlock. The caller of
// dlock may leave orphans there too. Their environment tells them apart, unless the system hides it.
func (o *orders) leftInForeground(p proc.Process) bool {
	if o.sharedGroup == 0 || p.PGID != o.sharedGroup || p.Start < o.since {
		return false
	}
	if session, err := unix.Getsid(p.PPID); p.PPID != 1 && (err != nil || session == p.Session) {
		return false
	}
	if p.PID == o.parent || slices.Contains(proc.Ancestors(o.parent), p.PID) { // they may have started in the same tick
		return false
	}
	return carries(p, o.mark) || !carries(p, "PATH=")
}

// foregroundOrphans returns the processes for which leftInForeground is true.
func foregroundOrphans(o orders) []proc.Process {
	list, _ := proc.List()
	return slices.DeleteFunc(list, func(p proc.Process) bool { return !o.leftInForeground(p) })
}

// descendants returns the living processes of the command, without guard processes. It skips the descendants of a process
// for which leave returns true, but not the process.
func (c *child) descendants(leave func(proc.Process) bool) ([]proc.Process, error) {
	list, err := c.tracker.search(c)
	skipped := map[int]bool{}
	for _, p := range list {
		if leave != nil && leave(p) {
			mark(skipped, proc.Descendants(list, p.PID, nil))
		}
	}
	return slices.DeleteFunc(list, func(p proc.Process) bool { return skipped[p.PID] }), err
}

// adopted returns the orphans of the command, and the processes that have left the group of their parent. The guard could
// not find the latter once they are orphans.
func (c *child) adopted() []proc.Process {
	list, _ := c.tracker.search(c)
	groups := map[int]int{}
	for _, p := range list {
		groups[p.PID] = p.PGID
	}
	return slices.DeleteFunc(list, func(p proc.Process) bool { return p.PPID == os.Getpid() || groups[p.PPID] == p.PGID })
}

// ownChildren returns nothing, since the search begins at the command, and not at this process.
func ownChildren() map[int]bool { return nil }

// hasChildren returns true, since only a search can tell.
func (c *child) hasChildren() bool { return true }

// hasOtherGuard returns false, since this process adopts none.
func (c *child) hasOtherGuard() bool { return false }
