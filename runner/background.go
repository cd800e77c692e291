package runner

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

const (
	firstReport = time.Second // most background processes end within it
	nextReport  = time.Minute
)

// isMember reports whether a descendant is in the command's process group.
func (l *loop) isMember(p proc.Process) bool {
	if l.sharesGroup {
		return p.PGID == unix.Getpgrp()
	}
	return p.PGID == l.group.id
}

// belongs reports whether a descendant is a part of the command. Its jobs may have groups of their own, as timeout(1) has,
// but only a daemon leaves the session. A nested dlock run may use our lock in any session.
func (l *loop) belongs(p proc.Process) bool {
	session, _ := unix.Getsid(0)
	return l.isMember(p) || p.Session == session || isNested(p)
}

// alive returns the living processes of a scope.
func (l *loop) alive(s scope) []proc.Process {
	if list := l.look(s); len(list) > 0 {
		return list
	}
	// The list is not a snapshot: a process that was already passed may have started a new
	// one, and ended, while the list was read. A second list finds the new process.
	return l.look(s)
}

func (l *loop) look(s scope) []proc.Process {
	list, err := l.descendants(nil)
	if err != nil {
		return l.aliveWithoutList()
	}
	if s == members {
		list = slices.DeleteFunc(list, func(p proc.Process) bool { return !l.belongs(p) })
	}
	if len(list) == 0 && l.group.exists() && l.group.hidden() {
		return l.aliveWithoutList()
	}
	return list
}

// aliveWithoutList is alive where processes cannot be listed. It returns the whole group as
// one process, or only the command in the foreground.
func (l *loop) aliveWithoutList() []proc.Process {
	switch {
	case l.group.exists() && l.group.alive():
		return []proc.Process{{PID: -l.group.id, PGID: l.group.id}}
	case l.sharesGroup && !l.exited:
		return []proc.Process{{PID: l.pid}}
	}
	return nil
}

// checkBackground handles the processes that the command left. It returns true when there is
// nothing to wait for.
func (l *loop) checkBackground() bool {
	if l.stop.scope == members {
		if l.spec.Background == Ignore {
			return true
		}
		if (l.sharesGroup || !l.group.alive()) && !l.hasChildren() {
			return true // the usual end, and a cheap one
		}
	}
	if !l.reaped && !reached(boottime.Now(), l.reportAt) && slices.ContainsFunc(l.background, unchanged) {
		return false // cheaper than a search for all descendants
	}
	l.reaped = false
	l.background = l.alive(l.stop.scope)
	if len(l.background) == 0 {
		return !l.hasOtherGuard()
	}
	if l.spec.Background == Kill && l.stop.killAt.IsZero() {
		l.reportOn(l.background, Event{Kind: StoppingBackground, Grace: l.spec.Grace})
		l.stop.killAt = boottime.Now().Add(l.spec.Grace)
		l.sendTerm(members)
	}
	l.reportBackground()
	return false
}

// unchanged reports whether a process is alive and in the same group and session as before.
func unchanged(p proc.Process) bool {
	now, err := proc.Get(p.PID)
	return err == nil && now.Start == p.Start && now.PGID == p.PGID && now.Session == p.Session && !now.Zombie
}

// reportBackground reports from time to time which processes dlock waits for.
func (l *loop) reportBackground() {
	now := boottime.Now()
	switch {
	case l.spec.Background != Wait || !l.stop.killAt.IsZero():
		return // they are being stopped
	case l.reportAt.IsZero():
		l.reportAt = now.Add(firstReport)
	case reached(now, l.reportAt):
		l.reportOn(l.background, Event{Kind: WaitingForBackground})
		l.reportAt = now.Add(nextReport)
	}
}
