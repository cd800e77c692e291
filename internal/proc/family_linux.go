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

// Family returns a list that contains the roots and their descendants, and may contain other processes. Like List, it is
// not a snapshot. Unlike List, it does not get slower with each process of the machine.
//
// It follows the kernel's lists of children (proc_tid_children(5)). It calls List if the kernel does not have these, or if
// the family has so many threads that List is faster.
func Family(roots ...int) ([]Process, error) {
	if !ours() || !listsChildren() {
		return List()
	}
	f := family{seen: map[int]bool{}}
	f.add(roots)
	// When a process ends, its children move to a list that may have been read already. So read all lists again until
	// they show no new process.
	for range maxPasses {
		before := len(f.seen)
		if !f.addChildren() {
			return List()
		}
		if len(f.seen) == before {
			break
		}
	}
	return f.list, nil
}

// maxPasses ends the search in a family that starts new processes all the time.
const maxPasses = 4

// listsChildren reports whether the kernel was built with CONFIG_PROC_CHILDREN.
var listsChildren = sync.OnceValue(func() bool {
	_, err := Children(os.Getpid())
	return err == nil
})

// family is the state of a search.
type family struct {
	list []Process
	seen map[int]bool
}

func (f *family) add(pids []int) {
	for _, pid := range pids {
		if f.seen[pid] {
			continue
		}
		f.seen[pid] = true
		if p, err := Get(pid); err == nil {
			f.list = append(f.list, p)
		}
	}
}

// addChildren adds the children of all processes, including those that it adds. It returns false if the caller must use List.
func (f *family) addChildren() bool {
	budget := max(fewThreads, processCount())
	for i := 0; i < len(f.list); i++ {
		threads, err := numbersIn("/proc/" + strconv.Itoa(f.list[i].PID) + "/task")
		budget -= len(threads)
		if budget < 0 || unreadable(err) {
			return false
		}
		for _, thread := range threads {
			children, err := Children(thread)
			if unreadable(err) {
				return false
			}
			f.add(children)
		}
	}
	return true
}

// unreadable reports whether err has another cause than the end of a process, for example a security policy.
func unreadable(err error) bool {
	return err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ESRCH)
}

// fewThreads is a number of threads whose children can be read within milliseconds.
const fewThreads = 200

// processCount returns roughly the number of processes of the machine. Each one counts as a link to /proc.
func processCount() int {
	var st unix.Stat_t
	_ = unix.Stat("/proc", &st)
	return int(st.Nlink)
}

// Children returns the processes that a thread has started or adopted.
func Children(thread int) ([]int, error) {
	// After a look into /proc/self/task/THREAD, the kernel needs up to 5 ms more to remove this process.
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", thread))
	return numbers(strings.Fields(string(text))), err
}

// InGroup returns the visible members of a process group. It reads no file of any process, and so is much faster than List.
func InGroup(group int) []int {
	if !ours() || group == 0 {
		return nil
	}
	pids, _ := numbersIn("/proc")
	return slices.DeleteFunc(pids, func(pid int) bool {
		id, err := unix.Getpgid(pid)
		return err != nil || id != group
	})
}
