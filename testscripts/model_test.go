package testscripts

import (
	"fmt"
	"slices"
	"time"
)

// This file says what the manual promises, without a lock service and without dlock's own code.
// TestRandomCommands compares dlock with it.

// mode is the flag that chooses a mode.
type mode string

const (
	exclusiveMode mode = "--exclusive"
	sharedMode    mode = "--shared"
	twoSlots      mode = "--slots=2"
	threeSlots    mode = "--slots=3"
)

var slotsOf = map[mode]int{twoSlots: 2, threeSlots: 3}

// The exit codes that the model predicts.
const (
	exitUsage   = 64
	exitBusy    = 75
	exitLost    = 76
	exitSkipped = 9 // chosen with --skipped-exit-code

	exitKilled     = 137
	exitTerminated = 143
)

// unknownCode is the exit code of a run that has crashed.
const unknownCode = -1

// party is a holder or a waiter.
type party struct {
	id     int // dlock gets it as --reason
	mode   mode
	lock   *modelLock
	ttl    time.Duration // the longest that was asked for, or 0 unless dlock acquire took the lock
	period bool          // it runs with --once-per
	turn   int           // counts the grants of the lock, from 1; 0 while it waits
}

func (p *party) String() string { return fmt.Sprint(p.id, " ", p.mode) }

func (p *party) holds() bool { return slices.Contains(p.lock.holders, p) }

// modelLock is one name.
type modelLock struct {
	name             string
	holders, waiters []*party
	turns            int

	lastTurn, lastCode int // of the last run. lastTurn is 0 without one

	steps []failedStep // of the last two holders that had any, the newest first

	started, succeeded bool // the job of --once-per, in this period
}

// failedStep is the last step of a holder.
type failedStep struct {
	holder    *party
	afterTurn int
}

const stepCode = 5

func (l *modelLock) failStep(p *party) {
	others := slices.DeleteFunc(l.steps, func(s failedStep) bool { return s.holder == p })
	l.steps = append([]failedStep{{p, l.turns}}, others[:min(1, len(others))]...)
}

// fits reports whether the holders leave room for one more.
func (l *modelLock) fits(m mode) bool {
	if len(l.holders) == 0 {
		return true
	}
	return l.holders[0].mode == m && (m == sharedMode || len(l.holders) < slotsOf[m])
}

// refusal returns the exit code of a request with --no-wait, or 0 if it gets the lock.
func (l *modelLock) refusal(m mode) int {
	otherSlots := func(p *party) bool { return slotsOf[m] > 0 && slotsOf[p.mode] > 0 && p.mode != m }
	switch {
	case slices.ContainsFunc(l.holders, otherSlots):
		return exitUsage
	case len(l.waiters) > 0 || !l.fits(m):
		return exitBusy
	}
	return 0
}

// isDue reports whether the job of --once-per may start.
func (l *modelLock) isDue(retryFailed bool) bool { return !l.started || retryFailed && !l.succeeded }

func (l *modelLock) grant(p *party) {
	l.turns++
	p.turn = l.turns
	l.holders = append(l.holders, p)
	l.started = l.started || p.period
}

// leave removes a holder, and gives the lock to the next waiters that fit.
func (l *modelLock) leave(p *party) {
	l.holders = slices.DeleteFunc(l.holders, func(h *party) bool { return h == p })
	for len(l.waiters) > 0 && l.fits(l.waiters[0].mode) {
		l.grant(l.waiters[0])
		l.waiters = l.waiters[1:]
	}
}

// endRun is leave for a command that has ended. Of overlapping runs, the one that started last counts as the last run.
func (l *modelLock) endRun(p *party, code int) {
	if p.turn > l.lastTurn {
		l.lastTurn, l.lastCode = p.turn, code
	}
	l.succeeded = l.succeeded || p.period && code == 0
	l.leave(p)
}

// forget returns the exit code of dlock forget.
func (l *modelLock) forget() int {
	if len(l.holders) > 0 {
		return exitBusy
	}
	*l = modelLock{name: l.name, turns: l.turns}
	return 0
}

// view is the part of a lock that dlock inspect and the model must agree on.
type view struct {
	holders, waiters string
	lastRun          string
	started          bool // the job of --once-per
}

func newView(holders, waiters []*party) view {
	byID := slices.SortedFunc(slices.Values(holders), func(a, b *party) int { return a.id - b.id })
	return view{holders: fmt.Sprint(byID), waiters: fmt.Sprint(waiters)}
}

func (l *modelLock) view() view {
	v := newView(l.holders, l.waiters)
	v.started = l.started
	if l.lastTurn > 0 {
		v.lastRun = fmt.Sprint("exit code ", l.lastCode)
	}
	if i := slices.IndexFunc(l.steps, func(s failedStep) bool { return !s.holder.holds() }); i >= 0 && l.steps[i].afterTurn >= l.lastTurn {
		v.lastRun = fmt.Sprint("exit code ", stepCode)
	}
	return v
}
