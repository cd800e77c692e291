package postgres

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dlock/dlock/backend/request/retry"
)

// maxAdvisoryConns limits the connections for advisory locks. Further locks share them.
const maxAdvisoryConns = 4

// advisoryConns are the connections of a process that have advisory locks, or wait for them.
type advisoryConns struct {
	mu   sync.Mutex
	list []*advisoryConn
}

// advisoryConn is a session for advisory locks. One goroutine runs all its statements, so that no caller's time limit can end
// the locks of the others.
type advisoryConn struct {
	users atomic.Int32 // changes only under the mutex of advisoryConns
	jobs  chan func(context.Context, *session)
	close context.CancelFunc
	ended context.Context // done when the session has ended, and its locks with it; the cause says why
}

// joinAdvisory returns a new connection, or the one with the fewest users. The login counts as progress under ctx.
// Call leaveAdvisory afterwards.
func (b *Backend) joinAdvisory(ctx context.Context) *advisoryConn {
	all := &b.advisory
	all.mu.Lock()
	defer all.mu.Unlock()
	all.list = slices.DeleteFunc(all.list, func(c *advisoryConn) bool { return c.users.Load() == 0 || c.ended.Err() != nil })
	if len(all.list) < maxAdvisoryConns {
		ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		ended, end := context.WithCancelCause(context.Background())
		c := &advisoryConn{jobs: make(chan func(context.Context, *session)), close: cancel, ended: ended}
		all.list = append(all.list, c)
		go func() { end(c.serve(ctx, b)) }()
	}
	c := slices.MinFunc(all.list, func(x, y *advisoryConn) int { return int(x.users.Load() - y.users.Load()) })
	c.users.Add(1)
	return c
}

// leaveAdvisory closes the connection after its last user.
func (b *Backend) leaveAdvisory(c *advisoryConn) {
	b.advisory.mu.Lock()
	defer b.advisory.mu.Unlock()
	if c.users.Add(-1) == 0 {
		c.close()
	}
}

// serve connects, and runs jobs until the session breaks or ctx ends.
func (c *advisoryConn) serve(ctx context.Context, b *Backend) error {
	s, err := b.connect(ctx)
	if err != nil {
		return err
	}
	defer s.end()
	if err := s.refusePooler(ctx); err != nil {
		return err
	}
	if err := s.exec(ctx, advisorySettings); err != nil {
		return err
	}
	for s.works() {
		idle, cancel := context.WithCancel(ctx)
		broke := make(chan error, 1)
		go func() { broke <- s.conn.WaitForNotification(idle) }() // none comes, so this only waits for the end
		select {
		case job := <-c.jobs:
			cancel()
			<-broke
			job(retry.Aside(ctx), s)
		case err := <-broke:
			cancel()
			return b.translate(err)
		}
	}
	return b.closedConnection()
}

// do runs job on the session. If ctx ends first, a job that has started goes on.
func (c *advisoryConn) do(ctx context.Context, job func(context.Context, *session) error) error {
	result := make(chan error, 1)
	reported := func(connCtx context.Context, s *session) {
		request := retry.Sent(ctx, s.server)
		err := job(connCtx, s)
		request.Progressed()
		result <- err
	}
	select {
	case c.jobs <- reported:
	case <-c.ended.Done():
		return context.Cause(c.ended)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
