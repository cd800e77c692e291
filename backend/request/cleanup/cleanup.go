// Package cleanup lets the requests that give back an unused lock outlast the wait that started them. A cancelled wait
// returns promptly, while its cleanup continues with the patience of a release. The command line and package lock then
// decide how long to wait for it.
package cleanup

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// foreground is how long a cleanup may block its caller.
const foreground = time.Second

// Group tracks the cleanups that have not succeeded yet. The zero value is empty.
type Group struct {
	mu   sync.Mutex
	open []*task
}

// Leftover is a request whose cleanup has failed, so that it may still keep others out.
type Leftover struct {
	backend.Request
	WasWaiting bool // see Scope
}

type task struct {
	req    Leftover
	cancel context.CancelFunc
	done   chan struct{}
	ended  time.Time // set before done is closed
}

// Scope says on whose behalf a cleanup runs. It travels in a context, so that services need not pass it on. In the zero
// Scope, a cleanup ends when its caller stops waiting, since a direct user of a backend may use the same token again.
type Scope struct {
	Group   *Group
	Outage  time.Duration   // to outlast
	Request backend.Request // zero if a failure leaves no lock of this process behind

	WasWaiting bool // the request gave up in the queue, so it has probably left a waiter instead of a holder
}

type scopeKey struct{}

// With returns a context that carries s.
func With(ctx context.Context, s Scope) context.Context { return context.WithValue(ctx, scopeKey{}, s) }

// From returns the Scope of ctx, which may be zero.
func From(ctx context.Context) Scope {
	s, _ := ctx.Value(scopeKey{}).(Scope)
	return s
}

// For returns a context whose cleanups concern the lock of req.
func For(ctx context.Context, req backend.Request) context.Context {
	s := From(ctx)
	s.Request = req
	return With(ctx, s)
}

// Run calls undo, even if ctx has ended, and waits for up to a second. With a Group, undo then continues in the background
// until the budget is used up.
func (s Scope) Run(ctx context.Context, budget time.Duration, undo func(context.Context) (settled bool)) {
	ctx = retry.Aside(context.WithoutCancel(ctx))
	if s.Group == nil {
		ctx, cancel := context.WithTimeout(ctx, foreground)
		defer cancel()
		undo(ctx)
		return
	}
	ctx, cancel := retry.WithBudget(ctx, budget)
	t := &task{req: Leftover{s.Request, s.WasWaiting}, cancel: cancel, done: make(chan struct{})}
	s.Group.add(t)
	go func() {
		defer cancel()
		if undo(ctx) {
			s.Group.remove(t)
		}
		t.ended = time.Now()
		close(t.done)
	}()
	t.waitBriefly()
}

func (t *task) waitBriefly() {
	select {
	case <-t.done:
	case <-time.After(foreground):
	}
}

func (g *Group) add(t *task) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open = append(g.open, t)
}

func (g *Group) remove(t *task) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open = slices.DeleteFunc(g.open, func(other *task) bool { return other == t })
}

func (g *Group) tasks() []*task {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.open)
}

// Wait waits for the cleanups, and returns the requests that may still hold their locks. The end of ctx cancels them.
func (g *Group) Wait(ctx context.Context) (left []Leftover) {
	var all sync.WaitGroup
	for _, t := range g.tasks() {
		all.Go(func() {
			select {
			case <-t.done:
			case <-ctx.Done():
				t.cancel()
				t.waitBriefly()
			}
		})
	}
	all.Wait()
	for _, t := range g.tasks() {
		if t.req.Token != "" && !t.expired() {
			left = append(left, t.req)
		}
	}
	return left
}

// expired reports whether the cleanup failed so long ago that the lease has ended by itself.
func (t *task) expired() bool {
	select {
	case <-t.done:
		return time.Since(t.ended) > t.req.TTL
	default:
		return false
	}
}
