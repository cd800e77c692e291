package retry

import (
	"context"
	"sync"
	"time"
)

// maxExtension is how far answers can postpone the end of a timeout or a budget. It ends an operation that keeps getting
// answers without ever finishing.
const maxExtension = 2 * time.Minute

// WithTimeout returns a context that ends with context.DeadlineExceeded once no answer has arrived for d. A server that is
// known to be slow gets longer.
func WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	t := newTimer(ctx, d, timeout)
	return t, t.stop
}

// WithBudget returns a context that ends with context.DeadlineExceeded after d. The time that a request waits for its answer
// doesn't count if that answer arrives.
func WithBudget(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	t := newTimer(ctx, d, budget)
	return t, t.stop
}

// AfterSilence is like WithTimeout, but calls f instead of ending the context. After stop, f is no longer called.
func AfterSilence(ctx context.Context, d time.Duration, f func()) (_ context.Context, stop func()) {
	t := &timer{Context: ctx, kind: observer, onExpiry: f}
	t.start(d)
	return t, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.clock.Stop()
		t.onExpiry = nil
	}
}

// Deadline is like ctx.Deadline, but also knows when the timeouts and budgets end unless an answer arrives first.
// These can't report it themselves, because the deadline of a context must not change.
func Deadline(ctx context.Context) (time.Time, bool) {
	deadline, limited := ctx.Deadline()
	for t := timerOf(ctx); t != nil; t = t.outer {
		if t.kind == observer || t.Err() != nil { // context.WithoutCancel may stand in between
			continue
		}
		t.mu.Lock()
		end := t.expiry()
		t.mu.Unlock()
		if !limited || end.Before(deadline) {
			deadline, limited = end, true
		}
	}
	return deadline, limited
}

// Allow gives the next answer under ctx at least d, for a step that is known to take long.
func Allow(ctx context.Context, d time.Duration) {
	for t := timerOf(ctx); t != nil; t = t.outer {
		t.expect(nil, time.Now(), d)
	}
}

// Aside returns a context for requests whose answers say nothing about the progress of the operation under ctx.
func Aside(ctx context.Context) context.Context {
	return context.WithValue(ctx, timerKey{}, (*timer)(nil))
}

type timerKind int

const (
	timeout  timerKind = iota // an answer restarts it
	budget                    // an answer gives back the time that it took
	observer                  // like timeout, but it ends no request
)

// timer is a context whose end moves with the answers of the server.
type timer struct {
	context.Context // ends with the parent, or with the timer

	kind   timerKind
	length time.Duration
	began  time.Time
	outer  *timer

	cancel context.CancelCauseFunc
	unlink func() bool
	// done differs from the channel of Context. Otherwise, derived contexts would attach themselves to that one, and report
	// a timeout as context.Canceled.
	done    chan struct{}
	closing sync.Once

	mu         sync.Mutex
	clock      *time.Timer
	extension  time.Duration // earned by answers
	awaited    time.Time     // a slow server may answer until then, even after the end
	lastAnswer time.Time     // began, until there is one
	server     *server       // of the last request, or nil
	expired    bool
	onExpiry   func() // of an observer, until it is stopped
}

type timerKey struct{}

func timerOf(ctx context.Context) *timer {
	t, _ := ctx.Value(timerKey{}).(*timer)
	return t
}

func newTimer(ctx context.Context, d time.Duration, kind timerKind) *timer {
	t := &timer{kind: kind, done: make(chan struct{})}
	t.Context, t.cancel = context.WithCancelCause(ctx)
	t.unlink = context.AfterFunc(t.Context, t.closeDone)
	t.start(d)
	return t
}

func (t *timer) start(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.outer = timerOf(t.Context)
	t.length = d
	t.began = time.Now()
	t.lastAnswer = t.began
	t.clock = time.AfterFunc(d, t.check)
}

// Done implements context.Context.
func (t *timer) Done() <-chan struct{} {
	if t.kind == observer {
		return t.Context.Done()
	}
	if t.Context.Err() != nil {
		t.closeDone()
	}
	return t.done
}

// Err implements context.Context.
func (t *timer) Err() error {
	err := t.Context.Err()
	if err == nil || t.kind == observer {
		return err
	}
	t.closeDone()
	if t.hasExpired() {
		return context.DeadlineExceeded
	}
	return err
}

// Value implements context.Context.
func (t *timer) Value(key any) any {
	if key == (timerKey{}) {
		return t
	}
	return t.Context.Value(key)
}

// AfterFunc saves package context a goroutine for each derived context.
func (t *timer) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(t.Context, f) }

func (t *timer) closeDone() { t.closing.Do(func() { close(t.done) }) }

func (t *timer) stop() {
	t.unlink()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clock.Stop()
	if t.Context.Err() == nil && !time.Now().Before(t.expiry()) { // a socket with the same deadline has noticed it first
		t.expired = true
	}
	t.cancel(nil)
	t.closeDone()
}

func (t *timer) hasExpired() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.expired
}

// end returns when the time is used up. The caller holds t.mu.
func (t *timer) end() time.Time { return t.began.Add(t.length).Add(min(t.extension, maxExtension)) }

// expiry returns when the context ends. The caller holds t.mu.
func (t *timer) expiry() time.Time { return later(t.end(), t.awaited) }

// check ends the context if its time has come, and otherwise sets the clock again.
func (t *timer) check() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Context.Err() != nil || (t.kind == observer && t.onExpiry == nil) {
		return
	}
	if left := time.Until(t.expiry()); left > 0 {
		t.clock.Reset(left)
		return
	}
	t.expired = true
	if t.kind == observer {
		go t.onExpiry()
	} else {
		t.cancel(context.DeadlineExceeded)
	}
}

// expect notes a request whose answer may take d. The server may be nil.
func (t *timer) expect(s *server, now time.Time, d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s != nil {
		t.server = s
	}
	if now.Before(t.end()) {
		t.awaited = later(t.awaited, now.Add(d))
	}
}

// answer notes an answer that has just arrived.
func (t *timer) answer(sent, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now = later(now, t.lastAnswer)
	if t.kind == budget {
		t.extension += now.Sub(later(sent, t.lastAnswer))
	} else {
		t.extension = now.Sub(t.began)
	}
	t.lastAnswer = now
}

// answering returns for how long the operation got answers.
func (t *timer) answering() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lastAnswer.Sub(t.began)
}

// charge makes the budgets of ctx count a time that they have given back, because its answers led nowhere.
func charge(ctx context.Context, d time.Duration) {
	for t := timerOf(ctx); t != nil; t = t.outer {
		if t.kind == budget {
			t.mu.Lock()
			t.extension = max(0, t.extension-d)
			t.mu.Unlock()
			t.check()
		}
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
