//go:build testall

package rediscommon_test

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/testkit/backendtest"
)

// waitAfter starts a waiter, and calls change between its first and its second try.
func (s *service) waitAfter(change func()) <-chan backend.Hold {
	b, req := s.open(), exclusive()
	busy, changed, got := make(chan struct{}), make(chan struct{}), make(chan backend.Hold, 1)
	defer close(changed)
	req.Waiting = func(backend.Wait) error {
		close(busy)
		<-changed
		return nil
	}
	go func() {
		if h, err := b.Acquire(s.Context(), req); err == nil {
			got <- h
		}
	}()
	backendtest.Receive(s.T, busy, "the first try")
	change()
	return got
}

// mustBeCovered checks that a placeholder keeps the waiter and newcomers out, until somebody releases it.
func (s *service) mustBeCovered(lost backend.Hold, waiter <-chan backend.Hold) {
	s.Helper()
	b := s.open()
	backendtest.Eventually(s.T, "a placeholder has the lost lease", func() bool {
		h := backendtest.InspectOne(s.T, b, "j").Holders
		return len(h) == 1 && h[0].Owner == rediscommon.PlaceholderOwner && h[0].Left > time.Hour-backendtest.Patience
	})
	backendtest.MustBeBusy(s.T, b, exclusive())
	if len(waiter) > 0 {
		s.Fatal("the waiter got the lock")
	}
	_, err := b.Revoke(s.Context(), "j", rediscommon.Placeholder, false)
	s.must(err)
	next := backendtest.Receive(s.T, waiter, "the lock")
	if next.Grant().Fence <= lost.Grant().Fence {
		s.Errorf("fencing token %d after %d", next.Grant().Fence, lost.Grant().Fence)
	}
	backendtest.MustRelease(s.T, next)
}

// hold takes the lock on all servers.
func (s *service) hold(mode backend.Mode) backend.Hold {
	h := backendtest.MustAcquire(s.T, s.open(), request(mode))
	s.await("1", "exists", lockKey)
	return h
}

func (s *service) restart() {
	for _, server := range s.servers {
		server.Restart()
	}
}

func TestRestartWithoutData(t *testing.T) {
	each(t, all, func(s *service) {
		s.do("hset", lockKey+":m", "f", time.Now().Add(time.Hour).UnixMicro()) // the clock alone gives a smaller one
		h := s.hold(backendtest.Exclusive)
		s.mustBeCovered(h, s.waitAfter(s.restart))
	})
}

func TestRestartWithOlderData(t *testing.T) {
	each(t, all, func(s *service) {
		backendtest.MustRelease(s.T, s.hold(backendtest.Exclusive))
		s.await("0", "exists", lockKey)
		s.do("save")
		h := s.hold(backendtest.Exclusive)
		s.mustBeCovered(h, s.waitAfter(s.restart))
	})
}

func TestNewcomerDoesNotHideTheLoss(t *testing.T) {
	each(t, all, func(s *service) {
		h := s.hold(backendtest.Exclusive)
		s.mustBeCovered(h, s.waitAfter(func() {
			s.do("flushall")
			backendtest.MustAcquire(s.T, s.open(), backendtest.Detached(exclusive(), 2*time.Second))
		}))
	})
}

func TestEvictedKey(t *testing.T) {
	each(t, "redis", func(s *service) {
		for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared} {
			h := s.hold(mode)
			s.mustBeCovered(h, s.waitAfter(func() { s.do("del", lockKey) }))
		}
	})
}

func TestEvictedHolders(t *testing.T) {
	each(t, "redis redlock", func(s *service) {
		s.hold(backendtest.Shared)
		s.do("del", lockKey+":h")
		backendtest.MustBeBusy(s.T, s.open(), exclusive())
	})
}

func TestForgottenLockHasNotVanished(t *testing.T) {
	each(t, all, func(s *service) {
		h, b := s.hold(backendtest.Exclusive), s.open()
		forget := func() {
			s.await("0", "exists", lockKey)
			s.must(b.(backend.Forgetter).Forget(s.Context(), "j"))
		}
		waiter := s.waitAfter(func() {
			_, err := b.Revoke(s.Context(), "j", h.Grant().Token, true)
			s.must(err)
			forget()
		})
		backendtest.MustRelease(s.T, backendtest.Receive(s.T, waiter, "the lock"))
		forget()
		s.await("[]", "keys", "*")
	})
}
