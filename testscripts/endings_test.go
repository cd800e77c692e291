//go:build linux

package testscripts

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/relay"
)

// stoppable is a server that a test can suspend.
type stoppable interface {
	Stop()
	Cont()
}

// ending ends a lease against the will of its holder. It returns a function that undoes what is left of this, and
// returns the exit code that dlock should have. Call it when the next holder has the lock.
type ending func(l *leased, r *relay.Relay, s stoppable) func() int

var endings = map[string]ending{
	"server cut off": func(_ *leased, r *relay.Relay, _ stoppable) func() int {
		r.Hole()
		return func() int { r.Pass(); return 76 } // so that a late release would get through
	},
	"server cut off, and the way back": func(_ *leased, r *relay.Relay, _ stoppable) func() int {
		r.HoldReplies()
		return func() int { return 76 }
	},
	"server gone": func(_ *leased, r *relay.Relay, _ stoppable) func() int {
		r.Refuse()
		return func() int { return 76 }
	},
	"server stopped": func(l *leased, _ *relay.Relay, s stoppable) func() int {
		s.Stop()
		l.code()
		s.Cont()
		return func() int { return 76 }
	},
	"dlock stopped": func(l *leased, _ *relay.Relay, _ stoppable) func() int {
		l.signal(syscall.SIGSTOP)
		return func() int { l.signal(syscall.SIGCONT); return 76 }
	},
	"dlock killed": func(l *leased, _ *relay.Relay, _ stoppable) func() int {
		l.signal(syscall.SIGKILL)
		return func() int { return 128 + 9 }
	},
	"host crashed": func(l *leased, _ *relay.Relay, _ stoppable) func() int {
		crash(l.t, l.Cmd)
		return func() int { return 128 + 9 }
	},
}

// eachEnding runs a test several times for each ending, with a server for each. Four run at once.
func eachEnding[Server any](t *testing.T, endings map[string]ending, runs int, start func(testing.TB, ...string) Server, test func(*testing.T, Server, ending)) {
	t.Helper()
	slots := make(chan struct{}, 4)
	together(t, endings, func(t *testing.T, end ending) {
		s := start(t)
		for i := range runs {
			slots <- struct{}{}
			t.Run(strconv.Itoa(i), func(t *testing.T) { test(t, s, end) })
			<-slots
		}
	})
}

// cutOff ends the lease of a dlock run that reaches its server through a relay. When next, which reaches the server
// directly, gets the lock, the command must be dead. What dlock does later must not affect that holder.
func cutOff(t *testing.T, s stoppable, addr string, url func(addr string) string, next backend.Backend, end ending) {
	// On a busy machine, a server can stall for the whole lease before the test has done anything. That may happen once.
	for range 2 {
		ttl := 4*time.Second + rand.N(3*time.Second)
		r := relay.New(t, addr)
		l := startLeased(t, url(r.Addr()), "run", "--ttl", ttl.Round(time.Millisecond).String(), "j", "--", "sh", "-c", tree)
		l.awaitStart()
		waiter := l.queue(next)
		time.Sleep(rand.N(ttl))
		if len(l.alive()) > 0 {
			code := end(l, r, s)
			l.wantReplaced(waiter.Hold(t), code)
			return
		}
		l.wantReplaced(waiter.Hold(t), func() int { return 76 })
		t.Logf("the lease ended too early; stderr:\n%s", l.said())
	}
	t.Error("the command was stopped twice without a fault")
}

// queue lets next ask for the lock j. It returns when next waits, or the command is dead.
func (l *leased) queue(next backend.Backend) *backendtest.Waiter {
	l.t.Helper()
	var waiting atomic.Bool
	req := backendtest.Request("j", backendtest.Exclusive)
	req.Waiting = func(backend.Wait) error { waiting.Store(true); return nil }
	waiter := backendtest.Acquire(l.t, successor{next, l}, req)
	l.await("a waiter", func() bool { return waiting.Load() || len(l.alive()) == 0 })
	return waiter
}

// successor fails the test if the command is alive at the moment when it gets the lock.
type successor struct {
	backend.Backend
	of *leased
}

func (s successor) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	h, err := s.Backend.Acquire(ctx, req)
	if err == nil {
		s.of.wantDead()
	}
	return h, err
}

func (l *leased) wantDead() {
	l.t.Helper()
	if alive := l.alive(); len(alive) > 0 {
		l.t.Errorf("%v: somebody else has the lock, and of the command live %v; stderr:\n%s", l.Args, alive, l.said())
	}
}

// wantReplaced wants that the command is dead now that h is held, and that h outlives the rest of dlock.
func (l *leased) wantReplaced(h backend.Hold, code func() int) {
	l.t.Helper()
	l.wantDead()
	l.wantCode(code())
	if _, err := h.Renew(l.t.Context()); err != nil {
		l.t.Errorf("the next holder: %v", err)
	}
	backendtest.MustRelease(l.t, h)
}

// endCutOff lets a command end while dlock cannot reach its server. The lock has the TTL as its name.
func endCutOff(t *testing.T, addr string, url func(addr string) string, ttl string) (*leased, *relay.Relay) {
	t.Helper()
	r := relay.New(t, addr)
	l := startLeased(t, url(r.Addr()), "run", "--ttl", ttl, "--grace", "1", ttl, "--", "sh", "-c", until(7))
	l.awaitStart()
	r.Hole()
	l.write("go")
	l.await("the command's end", func() bool { return len(l.alive()) == 0 })
	return l, r
}
