package renew

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

const (
	// maxTries limits the pending renewals. There is more than one only if the earlier ones
	// have exceeded their timeout.
	maxTries = 3
	// firstPause follows the first failure. The pause doubles up to lastPause, or up to a
	// quarter of the renewal interval if that is shorter.
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
)

// try is a pending renewal.
type try struct {
	timeout time.Duration
	overdue boottime.Instant
}

// answer is the outcome of a try.
type answer struct {
	try   *try
	lease backend.Lease
	err   error
}

// tries is the state of the renewals. Only the Keeper's goroutine uses it.
type tries struct {
	answers  chan answer      // has room for all pending tries
	inFlight int              // includes those that exceeded their timeout
	current  *try             // the one within its timeout, or nil
	due      boottime.Instant // when the next one starts; zero if none is needed
	pause    time.Duration    // the pause after the next failure
	failure  error            // the most useful error since the last success
	warnAt   boottime.Instant // when to call Config.OnRisk; zero until a try has started after the last success
	warned   bool             // it was called
}

func newTries(l backend.Lease) tries {
	return tries{answers: make(chan answer, maxTries), due: due(l), pause: firstPause}
}

// due returns when l must be renewed, or zero if it needs no renewal.
//
// After a wait, a lease may be partly used up. A whole interval later, it would be too late to renew it. So the renewal
// comes earlier, when 1.5 intervals are left: after 7 s for a lease of 22 s with an interval of 10 s. It never moves into
// the first quarter of the lease, so that short leases are not renewed in a tight loop.
func due(l backend.Lease) boottime.Instant {
	every := interval(l)
	switch {
	case every <= 0:
		return 0
	case l.Ends():
		every = min(every, max(l.TTL-every-every/2, l.TTL/4))
	}
	return l.Sent.Add(every)
}

// interval returns the time between two renewals of l, or zero if it needs none.
func interval(l backend.Lease) time.Duration {
	if l.Every > 0 {
		return l.Every
	}
	return l.TTL / 3
}

// wake returns when the tries need attention next, or zero if only an answer matters.
func (t *tries) wake() boottime.Instant {
	switch {
	case t.current != nil:
		return t.current.overdue
	case t.inFlight < maxTries:
		return t.due
	}
	return 0
}

// next returns an answer that has arrived, or nil.
func (t *tries) next() *answer {
	select {
	case a := <-t.answers:
		return &a
	default:
		return nil
	}
}

// proceed gives up an overdue try and starts the next one when it is due.
func (k *Keeper) proceed(now boottime.Instant) {
	t := &k.tries
	if c := t.current; c != nil && now >= c.overdue {
		k.failed(now, noAnswer{c.timeout})
	}
	if t.current == nil && t.inFlight < maxTries && !t.due.IsZero() && now >= t.due {
		k.start(now)
	}
}

// start starts a renewal. Its timeout ends when the next renewal is due, or when a success
// would come too late.
func (k *Keeper) start(now boottime.Instant) {
	l := k.Lease()
	timeout := interval(l)
	if l.Ends() {
		left := l.StopAt(k.cfg.Grace).Sub(now)
		timeout = min(timeout, left)
		if k.tries.warnAt.IsZero() {
			k.tries.warnAt = now.Add(left / 2)
		}
	}
	c := &try{timeout: timeout, overdue: now.Add(timeout)}
	k.tries.current = c
	k.tries.inFlight++
	go func() {
		ctx, cancel := context.WithTimeout(k.ctx, timeout)
		defer cancel()
		lease, err := k.renewer.Renew(ctx)
		k.tries.answers <- answer{c, lease, err}
	}()
}

// handleAnswer handles one answer. It returns an error if the service has ended the lock. After the
// timeout, only a longer lease or a final error counts.
func (k *Keeper) handleAnswer(now boottime.Instant, a answer) error {
	k.tries.inFlight--
	inTime := a.try == k.tries.current
	if inTime {
		k.tries.current = nil
	}
	switch {
	case errors.Is(a.err, backend.ErrLost), errors.Is(a.err, backend.ErrRevoked):
		return a.err
	case a.err == nil && (inTime || later(a.lease, k.Lease())):
		k.renewed(now, a.lease)
	case a.err != nil && inTime:
		k.failed(now, a.err)
	}
	return nil
}

// renewed adopts the lease if it ends later than the current one, and schedules the next
// renewal.
func (k *Keeper) renewed(now boottime.Instant, l backend.Lease) {
	t := &k.tries
	if later(l, k.Lease()) {
		k.lease.Store(&l)
		k.cfg.OnLease(l)
	}
	if t.due = due(l); !t.due.IsZero() {
		t.due = max(t.due, now.Add(firstPause)) // pause even if the lease has almost expired
	}
	t.pause = firstPause
	t.warnAt, t.warned = 0, false
	if t.failure != nil {
		t.failure = nil
		k.cfg.OnError(nil)
	}
}

// later reports whether a ends later than b.
func later(a, b backend.Lease) bool {
	if a.Ends() != b.Ends() {
		return b.Ends()
	}
	return a.Deadline() > b.Deadline()
}

// failed records that the current try has failed, and schedules the next one.
func (k *Keeper) failed(now boottime.Instant, err error) {
	t := &k.tries
	t.current = nil
	t.due = now.Add(t.pause)
	t.pause = min(2*t.pause, lastPause, max(interval(k.Lease())/4, firstPause/5))
	k.note(err)
}

// note remembers an error, and reports the first one since the last success.
func (k *Keeper) note(err error) {
	t := &k.tries
	first := t.failure == nil
	if first || !silent(err) {
		t.failure = err
	}
	if first {
		k.cfg.OnError(err)
	}
}

// warn calls OnRisk if it is time.
func (k *Keeper) warn(now boottime.Instant) {
	t := &k.tries
	if t.warnAt.IsZero() || t.warned || now < t.warnAt {
		return
	}
	t.warned = true
	if c := t.current; t.failure == nil && c != nil {
		k.note(noAnswer{now.Sub(c.overdue.Add(-c.timeout)).Round(100 * time.Millisecond)})
	}
	k.cfg.OnRisk(t.failure, k.Lease().StopAt(k.cfg.Grace).Sub(now))
}

// noAnswer is the error of a try that exceeded its timeout.
type noAnswer struct{ within time.Duration }

func (e noAnswer) Error() string { return fmt.Sprintf("no answer within %v", e.within) }
func (e noAnswer) Timeout() bool { return true }

// silent reports whether an error only says that there was no answer. Any other error is more
// useful for the user.
func silent(err error) bool {
	t := interface{ Timeout() bool }(nil)
	return errors.As(err, &t) && t.Timeout()
}
