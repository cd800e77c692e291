package mysql

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/contend"
	"github.com/dlock/dlock/internal/backoff"
)

// abandon closes the connection, and remembers it if its last statement may still run.
func (a *acquisition) abandon() {
	if a.s != nil && a.s.broken {
		a.abandoned = append(a.abandoned, a.s)
	}
	a.s.close()
	a.s = nil
}

// leave gives up what the request has reserved in this process.
func (a *acquisition) leave() {
	a.b.waiters.leave(a.lock.name, &a.place)
	a.freeTransaction()
}

// Withdraw implements contend.Driver.
func (a *acquisition) Withdraw(ctx context.Context) {
	a.abandon()
	a.leave()
	if !a.maybeTaken && len(a.abandoned) == 0 {
		return
	}
	pauses := backoff.New(10*time.Millisecond, time.Second)
	for {
		err := a.b.with(ctx, func(ctx context.Context, s *session) error { return a.undo(ctx, s) })
		if err == nil || !backend.Retryable(err) || contend.Sleep(ctx, pauses.Next()) != nil {
			return
		}
	}
}

// undo releases the lock if an earlier Try took it. First it closes the abandoned connections on
// the server, so that none of them takes the lock later.
func (a *acquisition) undo(ctx context.Context, s *session) error {
	if err := a.killAbandoned(ctx, s); err != nil {
		return err
	}
	st, err := s.load(ctx, a.lock)
	if err != nil || st.find(a.req.Token) == nil {
		return err
	}
	return s.remove(ctx, a.lock, func(st *state) error {
		st.drop(a.req.Token)
		return nil
	})
}

// killAbandoned closes the abandoned connections on the server. A server that was restarted since
// may have given their IDs to other clients, and so has the new primary after a failover.
func (a *acquisition) killAbandoned(ctx context.Context, s *session) error {
	if len(a.abandoned) == 0 {
		return nil
	}
	v, err := s.one(ctx, "SHOW GLOBAL STATUS LIKE 'Uptime'")
	if err != nil {
		return err
	}
	started := a.b.clock().Add(-time.Duration(v.number(1)+1) * time.Second)
	for _, old := range a.abandoned {
		if old.opened < started || !s.sees(old) {
			continue
		}
		if err := s.kill(ctx, old.serverID()); err != nil {
			return err
		}
	}
	return nil
}
