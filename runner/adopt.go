package runner

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// FindProcess returns a process that Spec.Process may name. The error explains why dlock could
// not stop it.
func FindProcess(pid int) (proc.Process, error) {
	switch {
	case pid < 1:
		return proc.Process{}, fmt.Errorf("invalid process number %d", pid)
	case pid == 1:
		return proc.Process{}, errors.New("process 1 keeps this machine or container running, so dlock must not stop it")
	case pid == os.Getpid():
		return proc.Process{}, fmt.Errorf("process %d is this dlock", pid)
	case errors.Is(unix.Kill(pid, 0), unix.EPERM):
		return proc.Process{}, fmt.Errorf("no permission to stop process %d, which belongs to another user", pid)
	}
	p, err := proc.Get(pid)
	if errors.Is(err, errors.ErrUnsupported) {
		p, err = proc.Process{PID: pid}, nil
	}
	if h, alive := openHandle(p); err == nil && alive {
		h.release()
		return p, nil
	}
	return proc.Process{}, fmt.Errorf("process %d does not exist", pid)
}

// ErrNoProcess means that Spec.Process ended before Start.
var ErrNoProcess = errors.New("the process has ended")

// watcher is the state of the goroutine that watches a process which this program did not start.
type watcher struct {
	*Command
	process  handle
	tree     processTree
	children chan os.Signal // SIGCHLD, for the guard process
	ended    chan struct{}  // closed when the process has ended

	termSent bool
	killing  bool
	refused  bool // a process that we may not signal was reported
	result   Result
}

// watch watches Spec.Process and returns when it has ended, or when Leave was called.
func (c *Command) watch(started chan<- error) {
	w := &watcher{
		Command: c, children: make(chan os.Signal, 1), ended: make(chan struct{}),
		tree: newTree(c.spec.Process, os.Getpid()),
	}
	err := w.start()
	started <- err
	if err != nil {
		return
	}
	for !w.step() {
		w.sleep()
	}
	if deadline, _, asked := w.limits(); asked || w.killing || reached(boottime.Now(), deadline.kill) {
		w.tree.wakeAncestorsAtEnd() // also if the guard process was faster
	}
	c.result = w.result
	c.finish()
}

// start returns when the guard process knows the process.
func (w *watcher) start() error {
	w.spec.Signals.Await()
	p := w.spec.Process
	err := w.prepareGuard(orders{parent: os.Getpid(), tree: true, pid: p.PID, start: p.Start, since: p.Start})
	if err == nil {
		var alive bool
		if w.process, alive = openHandle(p); !alive {
			err = ErrNoProcess
		}
	}
	if err != nil {
		return err
	}
	signal.Notify(w.children, unix.SIGCHLD)
	go func() {
		defer close(w.ended)
		for w.process.alive() {
			awaitEnd([]handle{w.process}, -1, time.Second)
		}
	}()
	return nil
}

// step does everything that is due. It returns true when everything is over.
func (w *watcher) step() bool {
	w.guard.reapEnded()
	w.replaceGuard()
	now := boottime.Now()
	deadline, stop, asked := w.limits()
	late := reached(now, deadline.kill)
	if w.killing || late || asked {
		w.tree.wakeAncestors()
	}
	switch {
	case w.killing, late, reached(now, stop.kill):
		w.killing = true
		w.setCause(late)
		return w.kill(now, earliest(deadline.end, stop.end))
	case asked:
		w.setCause(false)
		if !w.termSent {
			w.termSent = true
			w.reportRefused(w.tree.terminate())
		}
		return len(w.tree.alive()) == 0
	case w.left():
		return true
	}
	select {
	case <-w.ended:
		w.result = w.process.result()
		return true
	default:
		return false
	}
}

// setCause remembers the first reason to stop the process.
func (w *watcher) setCause(late bool) {
	if w.result.Cause == Ended {
		w.result = Result{Code: 128 + int(unix.SIGKILL), Cause: Stopped}
		if late {
			w.result.Cause = Deadline
		}
	}
}

// kill kills what is left. It returns true if nothing is left, or at the end of the deadline.
func (w *watcher) kill(now, end boottime.Instant) bool {
	left := w.tree.alive()
	if len(left) == 0 {
		return true
	}
	w.reportRefused(w.tree.kill())
	if reached(now, end) {
		w.result.Left = left
		w.reportOn(left, Event{Kind: Remaining})
		return true
	}
	return false
}

// reportRefused reports once which processes we may not signal.
func (w *watcher) reportRefused(list []proc.Process) {
	if !w.refused {
		w.refused = w.reportOn(list, Event{Kind: NotPermitted})
	}
}

// sleep waits until something happens. Signals are ignored: the lock ends with the process, and
// somebody who stops a whole service signals the process as well.
func (w *watcher) sleep() {
	deadline, stop, asked := w.limits()
	wait := time.Duration(unlimited)
	if next := earliest(w.guard.replaceAt(), deadline.kill, stop.kill); !next.IsZero() {
		wait = min(max(0, next.Sub(boottime.Now())), time.Second) // timers do not include suspend
	}
	ended := w.ended
	if asked || w.killing {
		wait, ended = lookAgain, nil
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-w.spec.Signals.C:
	case <-w.children:
	case <-w.changed:
	case <-ended:
	case <-timer.C:
	}
}
