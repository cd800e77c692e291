package zookeeper

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
)

// commonTimeout is the timeout of the common session. No lease depends on it.
const commonTimeout = 10 * time.Second

// common is the session for requests that need none of their own.
type common struct {
	s      *session
	use    *use // keeps it open between requests
	pinned bool // it serves more than records, so it stays open beside the sessions of locks
}

// shared returns the common session.
func (b *Backend) shared() (*session, error) { return b.joinCommon(nil) }

// joinCommon returns the common session, which stays open until u leaves it. If u is nil, it stays open until Close.
func (b *Backend) joinCommon(u *use) (*session, error) {
	b.sharing.Lock() // or a crowd would open a session each
	defer b.sharing.Unlock()
	if c := b.common; c != nil && c.s.hasEnded() {
		b.dropCommon()
	}
	if b.common == nil {
		s, err := b.open(commonTimeout)
		if err != nil {
			return nil, err
		}
		b.common = &common{s: s, use: &use{}}
		b.add(s, b.common.use)
	}
	if u == nil {
		b.common.pinned = true
	} else {
		b.add(b.common.s, u)
	}
	return b.common.s, nil
}

// dropCommon ends the common session after its last borrower. The caller holds b.sharing.
func (b *Backend) dropCommon() {
	b.leave(b.common.s, b.common.use)
	b.common = nil
}

// borrowLock returns a lock through any open session, until done is called. It prefers that of a holder, which reconnects first.
func (b *Backend) borrowLock(ctx context.Context, name string) (l lock, done func(), err error) {
	if err := backend.CheckName(name); err != nil {
		return lock{}, nil, err
	}
	u := &use{}
	s := b.join(u, 1, func(s *session) bool { return s.holds.Load() })
	if s == nil {
		s = b.join(u, 1, func(*session) bool { return true })
	}
	if s == nil {
		if s, err = b.joinCommon(u); err != nil {
			return lock{}, nil, err
		}
	}
	if _, err := s.granted(ctx); err != nil {
		b.leave(s, u)
		return lock{}, nil, err
	}
	return b.lock(s, name), func() { b.leave(s, u) }, nil
}
