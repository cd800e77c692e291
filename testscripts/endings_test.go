//go:build linux && testall

package testscripts

import (
	"context"
	"math/rand/v2"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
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

// eachEnding runs a test several times for each ending, with a server for each.
func eachEnding[Server any](t *testing.T, endings map[string]ending, runs int, start func(testing.TB, ...string) Server, test func(*testing.T, Server, ending)) {
	t.Helper()
	together(t, endings, func(t *testing.T, end ending) {
		s := start(t)
		for i := range runs {
			t.Run(strconv.Itoa(i), func(t *testing.T) { test(t, s, end) })
		}
	})
}

// cutOff ends the lease of a dlock run that reaches its server through a relay. When next, which reaches the server
// directly, gets the lock, the command must be dead. What dlock does later must not affect that holder.
func cutOff(t *testing.T, s stoppable, addr string, url func(addr string) string, next backend.Backend, end ending) {
	const ttl = 9 * time.Second
	r := relay.New(t, addr)
	l := startLeased(t, url(r.Addr()), "run", "--ttl", ttl.String(), "--grace", "1", "j", "--", "sh", "-c", tree)
	l.awaitStart()
	waiter := backendtest.Wait(t, successor{next, l}, backendtest.Request("j", backendtest.Exclusive))
	time.Sleep(rand.N(2 * backend.Pace(ttl))) // any moment before or after the first renewal
	if len(l.alive()) == 0 {
		t.Fatalf("the command was stopped without a fault; stderr:\n%s", l.said())
	}
	code := end(l, r, s)
	l.wantReplaced(waiter.Hold(t), code)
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
