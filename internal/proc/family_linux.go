//go:build !portable

package proc

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Subreapers reports whether a process can adopt the orphans among its descendants on this system.
const Subreapers = true

// Family returns a list that contains the roots and their descendants, and may contain other processes. Like List, it can
// miss processes that start meanwhile. Unlike List, it does not get slower with each process of the machine.
//
// It follows the kernel's lists of children (proc_tid_children(5)). It calls List if it cannot read these, or if the
// family is so large that List is faster.
func Family(roots ...int) ([]Process, error) {
	f := family{seen: map[int]bool{}}
	if ours() && listsChildren() && f.search(roots) {
		return f.list, nil
	}
	return List()
}

// listsChildren reports whether the kernel was built with CONFIG_PROC_CHILDREN.
var listsChildren = sync.OnceValue(func() bool {
	_, err := Children(os.Getpid())
	return err == nil
})

const (
	maxPasses = 4   // ends the search in a family that starts new processes all the time
	fewReads  = 500 // a search may always read this many files
)

// family is the state of a search. Its methods return false if the caller must use List.
type family struct {
	list      []Process
	seen      map[int]bool
	reads     int // of files and directories
	listReads int // that List would need, or 0 if they were not counted yet
}

// search reads all lists of children again until they show no new process. When a process ends, its children move to a
// list that may have been read already.
func (f *family) search(roots []int) bool {
	if !f.add(roots) {
		return false
	}
	for range maxPasses {
		before := len(f.seen)
		for i := 0; i < len(f.list); i++ { // the list grows
			if p := f.list[i]; !p.Zombie && !f.addChildren(p.PID) {
				return false
			}
		}
		if len(f.seen) == before {
			break
		}
	}
	return true
}

func (f *family) add(pids []int) bool {
	if !f.spend(len(pids)) {
		return false
	}
	for _, pid := range pids {
		if f.seen[pid] {
			continue
		}
		f.seen[pid] = true
		if p, err := Get(pid); err == nil {
			f.list = append(f.list, p)
		} else if exists(pid) {
			return false // it is hidden (hidepid in proc(5)), but its descendants may be visible
		}
	}
	return true
}

func (f *family) addChildren(pid int) bool {
	threads, err := numbersIn("/proc/" + strconv.Itoa(pid) + "/task")
	if err != nil && exists(pid) || !f.spend(1+len(threads)) {
		return false
	}
	for _, thread := range threads {
		children, err := Children(thread)
		if errors.Is(err, os.ErrPermission) || !f.add(children) {
			return false
		}
	}
	return true
}

// spend counts n more reads, and reports whether the search is still cheap.
func (f *family) spend(n int) bool {
	f.reads += n
	if f.reads > fewReads && f.listReads == 0 {
		all, _ := numbersIn("/proc")
		f.listReads = len(all)
	}
	return f.reads <= max(fewReads, f.listReads)
}

func exists(pid int) bool { return pid > 0 && unix.Kill(pid, 0) != unix.ESRCH }

// Children returns the processes that a thread has started or adopted.
func Children(thread int) ([]int, error) {
	// After a look into /proc/self/task/THREAD, the kernel needs up to 5 ms more to remove this process.
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", thread))
	return parseChildren(string(text)), err
}

// ChildLookup returns a function like Children, for many calls within a moment.
func ChildLookup() func(pid int) []int {
	return func(pid int) []int {
		children, _ := Children(pid)
		return children
	}
}

// parseChildren returns the processes in a list of children. gVisor also lists the threads of each child there.
func parseChildren(text string) []int {
	return slices.DeleteFunc(numbers(strings.Fields(text)), isThread)
}

// isThread reports whether id names a thread other than the first one of its process. It is false for a process that has
// ended, since Family takes such an entry as the sign that orphans may have moved.
func isThread(id int) bool {
	return unix.Tgkill(id, id, 0) == unix.ESRCH && exists(id)
}

// InGroup returns the visible members of a process group. It reads no file of any process, and so is much faster than List.
func InGroup(group int) []int {
	if !ours() || group == 0 || unix.Kill(-group, 0) == unix.ESRCH {
		return nil
	}
	pids, _ := numbersIn("/proc")
	return slices.DeleteFunc(pids, func(pid int) bool {
		id, err := unix.Getpgid(pid)
		return err != nil || id != group
	})
}

// Orphans returns a list that contains the processes which process 1 or one of reapers has adopted, and others too. The
// kernel gives an orphan to one of its ancestors.
func Orphans(reapers ...int) (pids []int) {
	if !ours() {
		return nil
	}
	reapers = append([]int{1}, reapers...)
	slices.Sort(reapers)
	for _, reaper := range slices.Compact(reapers) {
		children, err := Children(reaper)
		if err != nil && exists(reaper) {
			pids, _ = numbersIn("/proc")
			return pids
		}
		pids = append(pids, children...)
	}
	return pids
}
