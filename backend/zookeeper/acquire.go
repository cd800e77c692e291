package zookeeper

import (
	"context"
	"errors"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
)

// Acquire takes the lock, and waits in its queue if it is busy.
func (b *Backend) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	return b.calls.Contend(ctx, req, b.Limits(), &acquisition{b: b, req: req})
}

// acquisition is one request for a lock. It implements contend.Driver.
type acquisition struct {
	b        *Backend
	req      backend.Request
	waiter   *waiter // nil without a session
	accepted bool    // the server has let this user join the queue
	memory   memory
}

// Try asks for the lock once. If a session has expired, Try replaces it, and joins the end of the queue.
func (a *acquisition) Try(ctx context.Context) (backend.Hold, error) {
	for {
		if a.waiter == nil {
			w, err := a.b.newWaiter(a.req)
			if err != nil {
				return nil, err
			}
			a.waiter, w.memory = w, &a.memory
		}
		hold, err := a.waiter.try(ctx)
		if !expired(err) {
			if backend.Retryable(err) && a.waiter.timeout > 0 {
				a.waiter.use.unanswered = true
			}
			return hold, a.tolerate(err)
		}
		if a.waiter.s.endedEarly() {
			a.memory.Suspect()
		}
		a.b.leave(a.waiter.s, a.waiter.use)
		a.waiter = nil
	}
}

// tolerate makes a refusal retryable for a user that was accepted before. After a change of passwords, the
// file with the new one may change a little later than the server.
func (a *acquisition) tolerate(err error) error {
	if !a.accepted || !errors.Is(err, backend.ErrDenied) {
		return err
	}
	return &backend.ServiceError{Msg: err.Error(), Kind: backend.ErrUnavailable, Err: err, Unchanged: true}
}

// Wait blocks until the state of the lock may have changed.
func (a *acquisition) Wait(ctx context.Context) error {
	a.accepted = true
	return a.waiter.wait(ctx)
}

// Withdraw leaves the queue.
func (a *acquisition) Withdraw(ctx context.Context) {
	if a.waiter == nil {
		return
	}
	var err error
	if a.waiter.timeout > 0 { // otherwise no server has ever answered
		go a.waiter.s.skipPause(ctx) // after a lost connection, the pause may outlast ctx
		err = contend.Undo(ctx, func(ctx context.Context) error { return a.b.asLoss(a.waiter.withdraw(ctx)) })
	}
	a.waiter.leaveAfter(err, a.waiter.use, a.req.Token)
}
