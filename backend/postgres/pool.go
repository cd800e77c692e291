package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/dlock/dlock/internal/boottime"
)

// idleLimit is how long unused connections stay open, except for the last one. A holder keeps that, so that it can renew its
// lease while others use all connections of the server.
const idleLimit = 5 * time.Second

// with runs do with a session.
func (b *Backend) with(ctx context.Context, do func(*session) error) error {
	s, err := b.session(ctx, "")
	if err != nil {
		return err
	}
	defer b.park(s)
	return do(s)
}

// session returns an idle session, or a new one. It prefers one that listens to channel, and then one that listens to none.
func (b *Backend) session(ctx context.Context, channel string) (*session, error) {
	for _, fits := range []func(*session) bool{
		func(s *session) bool { return s.channel == channel },
		func(s *session) bool { return s.channel == "" },
		func(*session) bool { return true }, // it listens for another waiter, which will listen again on its next session
	} {
		if s := b.takeIdle(fits); s != nil {
			return b.reconnect(ctx, s), nil
		}
	}
	return b.connect(ctx)
}

// reconnect replaces a session that was idle for long, because a failover or a firewall may have cut it off. If the server
// accepts no new session in time, it returns the old one.
func (b *Backend) reconnect(ctx context.Context, old *session) *session {
	if boottime.Now().Sub(old.parked) < idleLimit {
		return old
	}
	ctx, cancel := context.WithTimeout(ctx, hostLimit) // the request needs the rest of its time
	defer cancel()
	s, err := b.connect(ctx)
	if err != nil {
		return old
	}
	old.end()
	return s
}

func (b *Backend) takeIdle(fits func(*session) bool) *session {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.IndexFunc(b.idle, fits)
	if i < 0 {
		return nil
	}
	s := b.idle[i]
	b.idle = slices.Delete(b.idle, i, i+1)
	s.close.Stop()
	return s
}

// park keeps a session that works for the next use.
func (b *Backend) park(s *session) {
	if s.abandoned || s.conn.IsClosed() {
		s.end()
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		s.end()
		return
	}
	b.idle = append(b.idle, s)
	s.parked = boottime.Now()
	s.close = time.AfterFunc(idleLimit, func() { b.closeIdle(s) })
}

// closeIdle closes an idle session unless it is the last one.
func (b *Backend) closeIdle(s *session) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.idle, s); i >= 0 && len(b.idle) > 1 {
		b.idle = slices.Delete(b.idle, i, i+1)
		s.end()
	}
}
