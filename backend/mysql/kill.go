package mysql

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend/contend"
)

// wake ends the SLEEP of the first waiter, which has the connection id. If it fails, for example
// because the waiter uses another account, the waiter looks at the lock later.
func (s *session) wake(ctx context.Context, id uint64) {
	if id != 0 {
		_, _ = s.exec(ctx, "KILL QUERY ?", id)
	}
}

// kill closes a connection, and returns when the server has released its locks.
func (s *session) kill(ctx context.Context, id uint64) error {
	if _, err := s.exec(ctx, "KILL CONNECTION ?", id); err != nil && number(err) != noSuchThread {
		return err
	}
	for {
		p, err := s.process(ctx, id)
		if p == nil {
			return err
		}
		if err := contend.Sleep(ctx, 2*time.Millisecond); err != nil {
			return s.b.translate(err)
		}
	}
}

// killHolder closes the connection of a holder. So its named locks are free.
func (s *session) killHolder(ctx context.Context, token string) error {
	v, err := s.one(ctx, "SELECT IS_USED_LOCK(?)", aliveLock(token))
	if err != nil || v.null(0) {
		return err
	}
	return s.kill(ctx, v.unsigned(0))
}
