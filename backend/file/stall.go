package file

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/contend"
	"github.com/dlock/dlock/backend/record"
	"github.com/dlock/dlock/internal/backoff"
)

// A first waiter that is suspended keeps the queue file locked. It counts as suspended if it leaves the lock unused
// while another request watches for stallWatch, and if the record is older than stallAge. The queue file is then
// removed, so the others form a new queue. A wrong guess changes only the order, since the queue grants nothing.
const (
	stallWatch = longestNap + 250*time.Millisecond
	stallAge   = 2 * time.Second
)

// passStalled removes the queue file if the first waiter does not take the lock although it could, and reports whether
// it did. It returns as soon as it sees the lock in use.
func (a *acquisition) passStalled(ctx context.Context) (passed bool) {
	queue, err := a.state.openFile(queueName, unix.O_RDONLY)
	if err != nil {
		return false
	}
	defer queue.Close()
	var first *stored
	pauses := backoff.New(time.Millisecond, 50*time.Millisecond)
	for {
		unused := false
		_ = a.withMutex(ctx, unix.LOCK_EX, func(s *stored) error {
			if first == nil {
				first = s
			}
			if !a.req.NoWait {
				a.memory.see(a.lock, s)
			}
			passed = !stillNamed(a.state, queueName, queue) // another request was quicker
			unused = !passed && s.Written == first.Written && a.unused(s)
			if unused && s.now.Sub(first.now) >= stallWatch && (s.now.Sub(s.Written) >= stallAge || s.fromLater()) {
				passed, unused = a.state.remove(queueName) == nil, false
			}
			return nil
		})
		if !unused || contend.Sleep(ctx, pauses.Next()) != nil {
			return passed
		}
	}
}

// unused reports whether the first waiter could take the lock, whichever waiter that is.
func (l *lock) unused(s *stored) bool {
	how := unix.LOCK_EX
	if len(s.Holders) > 0 {
		if !hasRoom(s.Holders) || slices.ContainsFunc(l.waiters(s), func(w backend.Waiter) bool { return w.Mode != s.Holders[0].Mode }) {
			return false
		}
		how = unix.LOCK_SH
	}
	d, name := l.lockFile()
	f, err := tryFlock(d, name, how) // another program may hold it
	unlock(f)
	return err == nil
}

// hasRoom reports whether the holders admit one more in their mode.
func hasRoom(holders []record.Holder) bool {
	mode := holders[0].Mode
	return mode.Kind == backend.Shared || len(holders) < mode.N
}

// isBrief reports whether the request ends too soon to watch the first waiter from within the queue.
func isBrief(ctx context.Context, req backend.Request) bool {
	deadline, limited := ctx.Deadline()
	return req.NoWait || limited && time.Until(deadline) < time.Second
}
