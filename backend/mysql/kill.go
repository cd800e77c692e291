package mysql

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// An ID may mean another client's connection: on another server after a failover, behind a proxy that has its own IDs, and on
// TiDB, whose IS_USED_LOCK returns 1 for all other connections. So each KILL needs a proof.

// sees reports whether the ID of other means the same connection in statements of s, unless the server was restarted.
func (s *session) sees(other *session) bool {
	return s.direct && other.direct && s.server == other.server
}

// wake ends the SLEEP of the first waiter, if that has the connection id. If it fails, for example
// because the waiter uses another account, the waiter looks at the lock later.
func (s *session) wake(ctx context.Context, id uint64) {
	if id == 0 || !s.direct {
		return
	}
	if p, _ := s.process(ctx, id); p != nil && strings.HasPrefix(p.statement, waitStart) {
		s.interrupt(ctx, id)
	}
}

// interrupt ends the statement of a connection, if this user may do so.
func (s *session) interrupt(ctx context.Context, id uint64) { _, _ = s.exec(ctx, "KILL QUERY ?", id) }

// kill closes a connection, and returns when the server has released its locks.
func (s *session) kill(ctx context.Context, id uint64) error {
	if _, err := s.exec(ctx, "KILL CONNECTION ?", id); err != nil && errorNumber(err) != noSuchThread {
		return err
	}
	for {
		p, err := s.process(ctx, id)
		if p == nil {
			return err
		}
		ctx = retry.Aside(ctx) // a connection that doesn't end is no progress
		if err := retry.Sleep(ctx, 2*time.Millisecond); err != nil {
			return s.b.translate(err)
		}
	}
}

// errUntrustedID is the cause of the error of killHolder if it has sent no KILL.
var errUntrustedID = errors.New("the ID of the connection cannot be trusted")

// killHolder closes the connection of a holder. So its named locks are free.
func (s *session) killHolder(ctx context.Context, token string) error {
	user, err := queryRow(ctx, s, decodeLockResult, "SELECT IS_USED_LOCK(?)", aliveLock(token))
	if err != nil || user.null {
		return err
	}
	if id := user.value; s.direct && id > 1 {
		return s.kill(ctx, id)
	}
	return &backend.ServiceError{
		Msg:  s.b.opts.address() + " does not show which connection has the lock, like a proxy or TiDB, so dlock cannot close it. Leave out --now",
		Kind: backend.ErrUnsupported, Err: errUntrustedID, Final: true, Unchanged: true,
	}
}
