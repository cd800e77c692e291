package runner

import (
	"errors"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// loop is the state of the goroutine that runs the command. Only this goroutine starts, reaps
// and kills processes. Other goroutines only set deadlines.
type loop struct {
	*Command
	children chan os.Signal // SIGCHLD

	exited bool
	status unix.WaitStatus
	reaped bool // a child has ended since the last search for background processes

	stop  stopping
	maxAt boottime.Instant // the end of MaxRun; zero: none, or handled

	earlierChildren map[int]bool     // children that do not belong to the command
	background      []proc.Process   // processes that the command left, as last seen
	reportAt        boottime.Instant // when to report them next

	backoff time.Duration // between two rounds of killing
	refused map[int]bool  // processes that we may not signal, reported already
}

// run starts the command and returns when it is over.
func (c *Command) run(started chan<- error) {
	runtime.LockOSThread() // for hasChildren
	defer runtime.UnlockOSThread()
	l := &loop{Command: c, children: make(chan os.Signal, 1), refused: map[int]bool{}}
	becomeSubreaper()
	err := l.start()
	started <- err
	if err != nil {
		return
	}
	signal.Notify(l.children, unix.SIGCHLD) // the first step finds children that ended before
	for !l.step() {
		l.sleep()
	}
	c.result = l.outcome()
	c.finish()
}

// finish makes Wait return. If processes are left, the guard process continues to kill them after this process has ended.
func (c *Command) finish() {
	if len(c.result.Left) == 0 {
		c.guard.dismiss()
	}
	close(c.events)
}

// start starts the command. Everything that is needed to stop the command exists before.
func (l *loop) start() error {
	l.earlierChildren = l.guard.earlierChildren
	l.spec.Signals.Await() // a signal that ended this process now would delay the release
	if err := l.prepareGuard(orders{parent: os.Getpid(), group: !l.sharesGroup, mark: l.spec.Mark}); err != nil {
		return err
	}
	pid, err := 0, ErrLate
	if !reached(boottime.Now(), l.deadline.kill) { // else this process was stopped for too long
		pid, err = startCommand(l.spec, l.guard.inherited, &syscall.SysProcAttr{Setpgid: !l.sharesGroup})
	}
	if err != nil {
		return err
	}
	l.pid = pid
	if !l.sharesGroup {
		l.group = openGroup(pid)
	}
	leader, _ := proc.Get(pid)
	l.guard.tell(func(o *orders) { o.pid, o.start = pid, leader.Start })
	if l.spec.MaxRun > 0 {
		l.maxAt = boottime.Now().Add(l.spec.MaxRun)
	}
	return nil
}

// guardRestarts is how often a guard process that was killed before the start of the command is replaced.
const guardRestarts = 3

// prepareGuard returns when the guard process is ready and has its first orders.
func (c *Command) prepareGuard(o orders) error {
	if err := c.guard.Await(); err != nil {
		return err
	}
	err := c.commandGuard(o)
	for range guardRestarts { // somebody may have killed it while dlock waited for the lock
		if err == nil || errors.Is(err, ErrLate) {
			break
		}
		if err = c.guard.restart(); err == nil {
			err = c.commandGuard(o)
		}
	}
	return err
}

func (c *Command) commandGuard(o orders) error {
	if err := c.guard.awaitReady(c.deadline.kill); err != nil {
		return err
	}
	if o.since == 0 {
		o.since = ticks(boottime.Now())
	}
	o.kill = c.deadline.kill
	return c.guard.command(o, c.spec.KeepOpen)
}

// step checks the clock first: after a pause past the deadline it must kill before it does
// anything else. It returns true when everything is over.
func (l *loop) step() bool {
	l.lookAtClock()
	l.reap()
	l.lookAtClock() // this process may have been stopped, and the guard may have killed
	l.replaceGuard()
	switch {
	case l.stop.killing:
		return l.killRound()
	case l.exited:
		return l.checkBackground()
	}
	return false
}

// sleep waits until something happens.
func (l *loop) sleep() {
	timer := time.NewTimer(l.sleepTime())
	defer timer.Stop()
	select {
	case sig := <-l.spec.Signals.C:
		l.lookAtClock()
		l.handle(sig.(syscall.Signal))
	case <-l.children:
	case <-l.changed:
	case <-timer.C:
	}
}

// reap collects every child that has ended: the command, the guard process, and adopted
// orphans.
func (l *loop) reap() {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WNOHANG, nil)
		if err == unix.EINTR {
			continue
		}
		if pid <= 0 {
			return
		}
		l.reaped = true
		delete(l.earlierChildren, pid) // a process of the command may get this number
		if pid == l.pid && !l.exited { // an orphan may have the same number later
			l.exited, l.status = true, status
		}
		l.guard.reaped(pid)
	}
}

func (c *Command) replaceGuard() {
	if !reached(boottime.Now(), c.guard.replaceAt()) {
		return
	}
	if err := c.guard.start(); err != nil {
		c.report(Event{Kind: Unguarded, Err: describeErrno(err)})
	}
}

// outcome returns the result of the command.
func (l *loop) outcome() Result {
	r := Result{Code: 128 + int(unix.SIGKILL)} // it was sent
	if l.exited {
		r = resultOf(l.status)
	}
	r.Cause, r.Left = l.stop.cause, l.stop.left
	r.Terminated = l.stop.scope == everything
	if l.sharesGroup && r.Cause == Ended && (r.Signal == unix.SIGINT || r.Signal == unix.SIGQUIT) {
		r.DieBy = r.Signal
	}
	return r
}

// resultOf returns the part of a result that the kernel knows.
func resultOf(status unix.WaitStatus) Result {
	if status.Signaled() {
		return Result{Signal: status.Signal(), Code: 128 + int(status.Signal())}
	}
	return Result{Code: status.ExitStatus()}
}

const unlimited = 1<<63 - 1

// sleepTime returns how long the loop may sleep if nothing happens. Go's timers do not include
// suspend, so the loop checks the clock every second while it has a deadline.
func (l *loop) sleepTime() time.Duration {
	deadline, stop, asked := l.limits()
	next := l.guard.replaceAt()
	if l.stop.killing {
		next = earliest(next, deadline.end, stop.end)
	} else {
		next = earliest(next, deadline.kill, l.stop.killAt, l.maxAt)
		if asked {
			next = earliest(next, stop.kill)
		}
	}
	wait := time.Duration(unlimited)
	if !next.IsZero() {
		wait = min(max(0, next.Sub(boottime.Now())), time.Second)
	}
	switch {
	case l.stop.killing:
		wait = min(wait, l.backoff)
	case l.exited:
		wait = min(wait, time.Second) // the kernel does not report the end of processes that are not our children
	}
	return wait
}

// poll waits until one of the descriptors is ready. A negative time-out means no limit.
func poll(fds []unix.PollFd, timeout time.Duration) {
	ms := -1
	if timeout >= 0 {
		ms = int((timeout + time.Millisecond - 1) / time.Millisecond)
	}
	_, _ = unix.Poll(fds, ms) // after an interrupt the caller polls again
}
