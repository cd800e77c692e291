package zookeeper

import (
	"sync"
	"time"
)

// Opening and closing a session takes longer than taking and releasing a lock, so a session stays open briefly for the next one.

// maxIdle limits the idle sessions of a process.
const maxIdle = 4

// idle is shared by all Backends, because a server limits the connections from each host.
var idle = idleSessions{timers: map[*session]*time.Timer{}}

// idleSessions are open sessions that nobody uses. Whoever takes one out must use it or end it.
type idleSessions struct {
	mu     sync.Mutex // may be locked while the mutex of a Backend is, but not the other way around
	timers map[*session]*time.Timer
}

// keep adds a session for as long as it's reusable, and reports whether it did.
func (i *idleSessions) keep(s *session) bool {
	left := s.reusableFor()
	i.mu.Lock()
	defer i.mu.Unlock()
	if left <= 0 || len(i.timers) >= maxIdle {
		return false
	}
	i.timers[s] = time.AfterFunc(left, func() { i.close(func(other *session) bool { return other == s }) })
	return true
}

// take removes a session that matches and returns it, or nil.
func (i *idleSessions) take(matches func(*session) bool) *session {
	i.mu.Lock()
	defer i.mu.Unlock()
	for s, timer := range i.timers {
		if matches(s) {
			timer.Stop()
			delete(i.timers, s)
			return s
		}
	}
	return nil
}

// close ends the sessions that match in the background, and reports whether there were any.
func (i *idleSessions) close(matches func(*session) bool) (found bool) {
	for s := i.take(matches); s != nil; s = i.take(matches) {
		s.b.mu.Lock()
		s.b.end(s)
		s.b.mu.Unlock()
		found = true
	}
	return found
}

// reuse adds u to an idle session that fits, and returns that session or nil.
func (b *Backend) reuse(u *use, fits func(*session) bool) *session {
	s := idle.take(func(s *session) bool { return b.owns(s) && fits(s) && s.reusableFor() > 0 })
	if s != nil {
		b.add(s, u)
	}
	return s
}

func (b *Backend) owns(s *session) bool { return s.b == b }

func anySession(*session) bool { return true }

// reusableFor returns for how much longer the session is as good as a new one. It's not positive after any trouble.
func (s *session) reusableFor() time.Duration {
	if !s.reusable.Load() || s.hasEnded() || s.hasWatches() {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.opened.Add(s.clock.maxReuseAge()).Sub(s.b.clock())
}

// makeRoom closes all idle sessions after a server has turned s away, possibly because of them. Then s tries again soon.
func (s *session) makeRoom() {
	if idle.close(anySession) {
		time.AfterFunc(holderPause, func() { s.skipPause(s.life) })
	}
}
