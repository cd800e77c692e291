// Package inflight limits the requests that a process sends to a lock service at the same time, and so its connections.
// The other requests wait in a queue, and that wait isn't an outage as long as the queue moves.
package inflight

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// Limits configure a Limiter.
type Limits struct {
	Running int // requests at the same time

	// HangsAfter is the silence after which a request counts as hanging, unless its server is known to be slow. The server may
	// be gone, so the request makes room for another one.
	HangsAfter time.Duration
	Hanging    int // requests that hang, and go on beside the running ones
	Overflow   Overflow
}

// Overflow says what happens when one request more than Limits.Hanging hangs.
type Overflow int

const (
	// Block lets that request keep its place among the running ones.
	Block Overflow = iota
	// CancelNewest cancels that request.
	CancelNewest
	// CancelOldest cancels the request that has been hanging the longest.
	CancelOldest
)

// Limiter gives requests their turns, in the order in which they arrive in their lane.
type Limiter struct {
	address string
	queue   queue

	general, startRenewals, holderRenewals *lane
}

// lane has the requests of one purpose. The Limits apply to each lane separately, so that a burst of starts can neither
// delay nor cancel the renewals of held locks.
type lane struct {
	limits  Limits
	running chan struct{} // has an element for each turn that isRunning

	mu      sync.Mutex
	hanging []*turn // oldest first
}

// turn is a request that has left the queue.
type turn struct {
	lane      *lane
	cancel    context.CancelFunc
	isRunning bool // it has neither ended nor been set aside; guarded by lane.mu
}

// turnKey leads to the *turn of a context.
type turnKey struct{ of *Limiter }

// NewLimiter returns a Limiter for the service at address, which must contain no secret.
func NewLimiter(address string, limits Limits) *Limiter {
	newLane := func() *lane { return &lane{limits: limits, running: make(chan struct{}, limits.Running)} }
	return &Limiter{address: address, general: newLane(), startRenewals: newLane(), holderRenewals: newLane()}
}

// Do calls request when its turn has come. Further calls from within request share that turn, so that an operation with
// several requests waits only once. A nil Limiter has no limit.
func (l *Limiter) Do(ctx context.Context, request func(context.Context) error) error {
	if l == nil || l.turnOf(ctx) != nil {
		return request(ctx)
	}
	ctx, leave, err := l.Enter(ctx, l.address)
	if err != nil {
		unsent := backend.NetworkError(l.address, err)
		unsent.Unchanged = true
		return unsent
	}
	defer leave()
	err = request(ctx)
	if !backend.Retryable(err) {
		l.ReportProgress()
	}
	return err
}

// Enter waits for a turn, unless ctx already has one, and returns a context with that turn. It only fails if ctx ends.
// server is the address that the request is for, as package retry knows it. Unlike with Do, the caller must report progress.
func (l *Limiter) Enter(ctx context.Context, server string) (_ context.Context, leave func(), err error) {
	if l.turnOf(ctx) != nil {
		return ctx, func() {}, nil
	}
	lane := l.laneFor(ctx)
	if err := l.awaitPlace(ctx, lane, server); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	t := &turn{lane: lane, cancel: cancel, isRunning: true}
	ctx, stop := retry.AfterSilence(context.WithValue(ctx, turnKey{l}, t), lane.limits.HangsAfter, func() { lane.setAside(t) })
	return ctx, func() {
		stop()
		cancel()
		lane.end(t)
	}, nil
}

// ReportProgress restarts the timeouts of the waiting requests. Call it after a useful answer, but not after a refusal.
func (l *Limiter) ReportProgress() { l.queue.reportMove() }

// ReportHanging lets the turn of ctx count as hanging without waiting for Limits.HangsAfter.
func (l *Limiter) ReportHanging(ctx context.Context) {
	t := l.turnOf(ctx)
	t.lane.setAside(t)
}

func (l *Limiter) turnOf(ctx context.Context) *turn {
	t, _ := ctx.Value(turnKey{l}).(*turn)
	return t
}

// awaitPlace takes a place among the running requests.
func (l *Limiter) awaitPlace(ctx context.Context, lane *lane, server string) error {
	select {
	case lane.running <- struct{}{}:
		return nil
	default:
	}
	leave := l.queue.join(ctx, server)
	defer leave()
	select {
	case lane.running <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// setAside lets another request take the place of one that hangs.
func (l *lane) setAside(t *turn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !t.isRunning {
		return
	}
	if len(l.hanging) == l.limits.Hanging {
		switch l.limits.Overflow {
		case Block:
			return
		case CancelNewest:
			t.cancel()
			return
		case CancelOldest:
			l.hanging[0].cancel()
			l.hanging = l.hanging[1:]
		}
	}
	l.hanging = append(l.hanging, t)
	l.vacate(t)
}

func (l *lane) end(t *turn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.isRunning {
		l.vacate(t)
	} else {
		l.hanging = slices.DeleteFunc(l.hanging, func(other *turn) bool { return other == t })
	}
}

// vacate frees the place of a running turn. The caller holds l.mu.
func (l *lane) vacate(t *turn) {
	t.isRunning = false
	<-l.running
}
