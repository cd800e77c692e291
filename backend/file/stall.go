package file

import (
	"context"
	"math"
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
				unused = false
				passed = !a.wantsOtherMode(s, math.MaxInt) && a.state.remove(queueName) == nil
			}
			return nil
		})
		if !unused || contend.Sleep(ctx, pauses.Next()) != nil {
			return passed
		}
	}
}

// unused reports whether the first waiter could take the lock, whichever waiter that is. In a long queue, it may
// miss a waiter that cannot.
func (l *lock) unused(s *stored) bool {
	how := unix.LOCK_EX
	if len(s.Holders) > 0 {
		if !hasRoom(s.Holders) || l.wantsOtherMode(s, mostExamined) {
			return false
		}
		how = unix.LOCK_SH
	}
	d, name := l.lockFile()
	f, err := tryFlock(d, name, how) // another program may hold it
	unlock(f)
	return err == nil
}

// wantsOtherMode reports whether it finds a waiter whose mode differs from that of the holders, among at most limit waiters.
// It names that waiter's process file in the queue file, so that later requests need not search. The caller has the mutex.
func (l *lock) wantsOtherMode(s *stored, limit int) bool {
	if len(s.Holders) == 0 {
		return false
	}
	differs := func(name string) bool {
		if !l.locked(name) {
			return false
		}
		w, ok := l.readWaiter(name)
		return ok && w.Mode != s.Holders[0].Mode
	}
	if known, _ := l.read(queueName); differs(string(known)) {
		return true
	}
	names := l.waiterFiles(s)
	i := slices.IndexFunc(names[:min(limit, len(names))], differs)
	if i >= 0 {
		_ = l.write(queueName, []byte(names[i])) // on a full disk, each request searches
	}
	return i >= 0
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
