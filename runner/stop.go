package runner

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// scope selects processes of the command.
type scope int

const (
	members    scope = iota // the command without daemons, see belongs
	everything              // all descendants of the command
)

// stopping is the progress of stopping the command.
type stopping struct {
	cause Cause
	asked bool // the call of Stop was handled

	scope   scope            // which processes must end before Wait returns. SIGKILL kills them
	killAt  boottime.Instant // when SIGKILL follows; zero: no stop is under way
	killing bool             // SIGKILL was sent

	termSent [everything + 1]bool // which scopes received SIGTERM already
	left     []proc.Process       // alive at the end of the deadline
}

// limits returns the deadline and the limits of Stop.
func (c *Command) limits() (deadline, stop limits, asked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.deadline, c.stopAt, c.stopAsked
}

// lookAtClock does everything that is due.
func (l *loop) lookAtClock() {
	if l.stop.killing {
		return
	}
	now := boottime.Now()
	deadline, stop, asked := l.limits()
	if reached(now, deadline.kill) {
		l.setCause(Deadline)
		l.stop.scope = everything
		l.report(Event{Kind: Killed})
		l.kill()
		return
	}
	if asked {
		l.setCause(Stopped)
		l.stop.killAt = earliest(l.stop.killAt, stop.kill)
		l.stop.scope = everything
	}
	if reached(now, l.stop.killAt) {
		l.report(Event{Kind: Killed})
		l.kill()
		return
	}
	if asked && !l.stop.asked {
		l.stop.asked = true
		l.terminate(everything, stop.kill)
	}
	if reached(now, l.maxAt) {
		l.maxAt = 0
		l.setCause(MaxRun)
		l.report(Event{Kind: Stopping, Grace: l.spec.Grace})
		l.terminate(everything, now.Add(l.spec.Grace))
	}
}

// setCause remembers the first reason to stop the command.
func (l *loop) setCause(cause Cause) {
	if l.stop.cause == Ended {
		l.stop.cause = cause
	}
}

// terminate sends SIGTERM to a scope, and schedules SIGKILL.
func (l *loop) terminate(s scope, killAt boottime.Instant) {
	l.stop.scope = max(l.stop.scope, s)
	l.stop.killAt = earliest(l.stop.killAt, killAt)
	l.sendTerm(s)
}

// sendTerm sends SIGTERM once to each process. A nested dlock run passes it on to its own
// command.
func (l *loop) sendTerm(s scope) {
	first := !l.stop.termSent[members]
	outside := s == everything && !l.stop.termSent[everything]
	l.stop.termSent[members], l.stop.termSent[s] = true, true
	if first && l.group.exists() {
		_ = deliver(unix.SIGTERM, l.group) // to all members at the same moment
	}
	if !first && !outside {
		return
	}
	list, err := l.descendants(isNested)
	if err != nil && l.sharesGroup && first && !l.exited {
		_ = unix.Kill(l.pid, unix.SIGTERM)
	}
	for _, p := range list {
		switch {
		case l.group.exists() && l.isMember(p): // received it above
		case l.belongs(p) && first, !l.belongs(p) && outside:
			l.sendTo([]proc.Process{p}, unix.SIGTERM)
		}
	}
}

// kill sends SIGKILL. step repeats it until nothing is left.
func (l *loop) kill() {
	l.stop.killing = true
	l.backoff = 10 * time.Millisecond
	if l.group.exists() {
		_ = l.group.signal(unix.SIGKILL) // before the slower search
	}
}

// killRound kills what is left. It returns true if nothing is left, or at the end of the
// deadline.
func (l *loop) killRound() bool {
	left := l.alive(l.stop.scope)
	if len(left) == 0 && l.exited {
		return true
	}
	l.sendTo(left, unix.SIGKILL)
	deadline, stop, _ := l.limits()
	if reached(boottime.Now(), earliest(deadline.end, stop.end)) {
		l.stop.left = left
		l.reportOn(left, Event{Kind: Remaining})
		return true
	}
	l.backoff = min(2*l.backoff, time.Second)
	return false
}

// sendTo signals processes, and reports each process once that we may not signal.
func (l *loop) sendTo(list []proc.Process, sig syscall.Signal) {
	var refused []proc.Process
	for _, p := range list {
		h, ok := openHandle(p)
		if !ok {
			continue
		}
		if deliver(sig, h) == unix.EPERM && !l.refused[p.PID] {
			l.refused[p.PID] = true
			refused = append(refused, p)
		}
		h.release()
	}
	l.reportOn(refused, Event{Kind: NotPermitted})
}
