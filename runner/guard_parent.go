package runner

import (
	"os"
	"time"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// parentEndLimit is how long the guard waits for the threads of a dying parent. They usually need less than a millisecond,
// but one may hang while it closes a file.
const parentEndLimit = time.Second

// killAfterParentEnd is killAll for a parent that may still be dying. Until its last thread has ended, a search misses that
// thread's children. And if the command is stopped by then, the kernel sends it SIGHUP, so its descendants may be lost too.
//
// It reports whether the parent had ended before the last search.
func (w *guardProcess) killAfterParentEnd() (complete bool) {
	limit := boottime.Now().Add(parentEndLimit)
	if !w.awaitParentEnd(earliest(limit, w.orders.kill)) {
		w.killAll() // what can be found must not outlive the deadline
	}
	complete = w.awaitParentEnd(limit)
	w.killAll()
	return complete
}

// awaitParentEnd reports whether the parent has ended by the limit.
func (w *guardProcess) awaitParentEnd(limit boottime.Instant) bool {
	for w.parentRemains() {
		if reached(boottime.Now(), limit) {
			return false
		}
		time.Sleep(100 * time.Microsecond)
	}
	return true
}

// parentRemains reports whether the parent may still have children. On Linux, each of its threads gives up its own when it
// ends, so this process can get a new parent before the command does.
func (w *guardProcess) parentRemains() bool {
	if os.Getppid() == w.orders.parent {
		return true
	}
	p, err := proc.Get(w.orders.parent)
	sameProcess := err == nil && p.Start != 0 && p.Start <= w.orders.since // a later one may have got its PID
	return sameProcess && !p.Zombie
}
