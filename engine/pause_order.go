package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/batch"
)

// Pausing is one dlock pause. It never gives a lock back, since another dlock pause may have confirmed that lock to someone. So it
// must not take one that a running job may still need, and goes in this order:
//
//  1. It extends the pauses that exist, so that they don't run out during a wait.
//  2. It queues for one busy lock at a time. The oldest holder comes first, since a nested run is younger than its job.
//  3. Once no job is running, it takes the idle locks, and renews those that it had before its last wait.
//
// A job that starts in between can still need a lock from step 1 or 2. See Stalemate.
type Pausing struct {
	service *Service
	request PauseRequest
	began   time.Time
	locks   []*pausedLock

	isOutdated bool         // the states of the locks must be read again
	waits      atomic.Int64 // the number of waits that have ended
}

// pausedLock is one of those locks. Only one goroutine uses it at a time.
type pausedLock struct {
	backend.Status
	seenAt     time.Time
	hasRefused bool // it was busy since, perhaps without a holder that shows

	confirmed ConfirmedPause
	waits     int64 // before that
}

// ConfirmedPause is a pause as it was at some time.
type ConfirmedPause struct {
	*schedule.Pause // nil if the lock may not be paused
	At              time.Time
	IsInDoubt       bool // it was long ago, and the service no longer answers
}

// IsOver reports whether the lock can no longer be relied on.
func (c ConfirmedPause) IsOver() bool { return c.Pause == nil || time.Since(c.At) >= c.EndsIn }

// PauseError says which lock could not be paused.
type PauseError struct {
	Name string
	Err  error // an *acquire.LockError, or an error of the service
}

// Error returns the reason.
func (e *PauseError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *PauseError) Unwrap() error { return e.Err }

// Pausing prepares the pause of locks whose states the caller has just read. It sends no request.
func (s *Service) Pausing(states []backend.Status, r PauseRequest) *Pausing {
	r.By.Command = schedule.PauseCommand
	p := &Pausing{service: s, request: r, began: time.Now()}
	for _, st := range states {
		p.locks = append(p.locks, &pausedLock{Status: st, seenAt: p.began})
	}
	return p
}

// Run returns nil when all locks are paused, each for its whole time after the last wait. After an error, it may be called again.
func (p *Pausing) Run(ctx context.Context) error {
	for {
		pending := slices.DeleteFunc(slices.Clone(p.locks), p.isDone)
		if len(pending) == 0 {
			return nil
		}
		err := p.look(ctx, pending)
		if err != nil {
			return err
		}
		p.isOutdated = true
		busy := oldestBusy(pending)
		ending := slices.DeleteFunc(slices.Clone(pending), func(l *pausedLock) bool { return !p.mayRunOut(l) })
		switch {
		case busy == nil:
			err = p.takeIdle(ctx, pending)
		case len(ending) > 0:
			err = p.takeIdle(ctx, ending)
		default:
			err = p.await(ctx, busy)
		}
		if err != nil {
			return err
		}
	}
}

func (p *Pausing) isDone(l *pausedLock) bool {
	return l.confirmed.Pause != nil && l.waits == p.waits.Load()
}

// mayRunOut reports whether to extend a pause before the next wait. Doing that every time would take long with many busy locks.
func (p *Pausing) mayRunOut(l *pausedLock) bool {
	return l.isPaused() && (l.confirmed.Pause == nil || !schedule.PauseOf(l.Status).LastsFor(p.request.For/2))
}

func (l *pausedLock) isPaused() bool { return schedule.HasPause(l.Holders) }

// look reads the states of these locks.
func (p *Pausing) look(ctx context.Context, locks []*pausedLock) error {
	if !p.isOutdated {
		return nil
	}
	seenAt := time.Now()
	list, err := p.service.InspectPatiently(batch.With(ctx), namesOf(locks)...)
	if err != nil {
		return err
	}
	states := byName(list)
	for _, l := range locks {
		if st, found := states[l.Name]; found {
			l.Status, l.seenAt = st, seenAt
		}
	}
	return nil
}

func namesOf(locks []*pausedLock) (names []string) {
	for _, l := range locks {
		names = append(names, l.Name)
	}
	return names
}

func byName(list []backend.Status) map[string]backend.Status {
	states := make(map[string]backend.Status, len(list))
	for _, st := range list {
		states[st.Name] = st
	}
	return states
}

// oldestBusy returns the lock to wait for, or nil.
func oldestBusy(locks []*pausedLock) *pausedLock {
	busy := slices.DeleteFunc(slices.Clone(locks), func(l *pausedLock) bool { return l.isPaused() || (len(l.Holders) == 0 && !l.hasRefused) })
	if len(busy) == 0 {
		return nil
	}
	return slices.MaxFunc(busy, func(a, b *pausedLock) int { return cmp.Compare(a.heldFor(), b.heldFor()) })
}

func (l *pausedLock) heldFor() (longest time.Duration) {
	for _, h := range l.Holders {
		longest = max(longest, h.Held)
	}
	return longest
}

// errStarted stops takeIdle, since a job that has just started may need the other locks.
var errStarted = errors.New("a job has started")

// takeIdle takes or extends locks side by side. It waits for no job, but joins a pause that someone else is just taking.
func (p *Pausing) takeIdle(ctx context.Context, locks []*pausedLock) error {
	failures := make([]error, len(locks))
	_ = batch.Each(locks, func(i int, l *pausedLock) error { // its result may be errStarted, which mustn't hide a failure
		r := p.requestNow()
		r.Waiting.OnWait = func(_ context.Context, _ backend.Request, w backend.Wait) error {
			if schedule.HasPause(w.Holders) {
				return nil
			}
			return errStarted
		}
		err := p.take(ctx, l, r)
		l.hasRefused = errors.Is(err, errStarted)
		if !l.hasRefused {
			failures[i] = err
		}
		return err
	})
	return cmp.Or(failures...)
}

// await queues for a busy lock.
func (p *Pausing) await(ctx context.Context, l *pausedLock) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	if p.request.OnStalemate != nil {
		name, all := l.Name, namesOf(p.locks)
		watcher.Go(func() { p.service.watchStalemates(waiting, name, all, p.request.OnStalemate) })
	}
	l.hasRefused = false
	return p.take(ctx, l, p.requestNow())
}

// requestNow returns the request with what is left of its wait.
func (p *Pausing) requestNow() PauseRequest {
	r := p.request
	if r.Waiting.Wait > 0 {
		r.Waiting.Wait -= time.Since(p.began)
		r.NoWait = r.Waiting.Wait <= 0
	}
	return r
}

// take gets or extends one lock.
func (p *Pausing) take(ctx context.Context, l *pausedLock, r PauseRequest) error {
	var hasWaited atomic.Bool
	r.Waiting.OnBusy = func() {
		hasWaited.Store(true)
		if p.request.Waiting.OnBusy != nil {
			p.request.Waiting.OnBusy()
		}
	}
	isLongEnough := schedule.PauseOf(l.Status).LastsFor(r.For)
	pause, err := p.service.pause(ctx, l.Status, r)
	if hasWaited.Load() {
		p.waits.Add(1)
	}
	if err != nil {
		return &PauseError{l.Name, err}
	}
	l.confirmed = ConfirmedPause{Pause: pause, At: time.Now()}
	if isLongEnough {
		l.confirmed.At = l.seenAt
	}
	l.waits = p.waits.Load()
	return nil
}

// Confirmed returns the pause of each lock, in the order of their states. If Run has failed after a wait, it takes one short look
// at those from before, since somebody may have resumed them.
func (p *Pausing) Confirmed(ctx context.Context) (pauses []ConfirmedPause) {
	stale := slices.DeleteFunc(slices.Clone(p.locks), func(l *pausedLock) bool { return l.confirmed.Pause == nil || p.isDone(l) })
	if len(stale) > 0 {
		ctx, cancel := retry.WithTimeout(ctx, retry.ShortTimeout)
		defer cancel()
		seenAt := time.Now()
		list, _ := p.service.InspectOnce(batch.With(ctx), namesOf(stale)...)
		states := byName(list)
		for _, l := range stale {
			st, found := states[l.Name]
			switch pause := schedule.PauseOf(st); {
			case !found || st.Err != nil:
				l.confirmed.IsInDoubt = true
			case !pause.IsSettled():
				l.confirmed = ConfirmedPause{}
			case pause.Token != l.confirmed.Token:
				l.confirmed = ConfirmedPause{Pause: pause, At: seenAt}
			}
		}
	}
	for _, l := range p.locks {
		pauses = append(pauses, l.confirmed)
	}
	return pauses
}
