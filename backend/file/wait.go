package file

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend/request/retry"
)

// Wait waits in the kernel until this request is the first in the queue, and then for the lock file.
// After that only holders without a kernel lock can be in the way: those of detached locks and of
// slots. For them, Wait waits until the record changes.
func (a *acquisition) Wait(ctx context.Context) (err error) {
	switch {
	case a.memory.vanished:
		return a.memory.outlast(ctx)
	case len(a.obstacles) > 0:
		return a.waitForChange(ctx)
	case a.queue == nil:
		err = a.waitInQueue(ctx)
	}
	if a.queue != nil {
		d, name := a.lockFile()
		a.kernel, err = waitFlock(ctx, d, name, flockMode(a.req.Mode))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil // Try creates the directories again
	}
	return err
}

const (
	firstLook  = 100 * time.Millisecond // keeps quick hand-overs free of extra work
	rarestLook = 10 * time.Second
)

// waitInQueue waits for the queue file. The kernel does not report that the first waiter is suspended, so another
// goroutine looks now and then. If that ends the wait, there is neither an error nor a queue file.
func (a *acquisition) waitInQueue(ctx context.Context) error {
	queue, err := a.state.openFile(queueName, a.state.lockFlags()|unix.O_CREAT)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel()
		every := min(time.Second+time.Duration(a.ahead)*firstLook, rarestLook) // in a long queue, most waiters look rarely
		for pause := firstLook; retry.Sleep(ctx, pause) == nil; pause = every {
			if a.checkDirectories() != nil || !stillNamed(a.state, queueName, queue) || a.passStalled(ctx) {
				return
			}
		}
	})
	err = flockContext(ctx, queue, unix.LOCK_EX)
	ended := ctx.Err() != nil
	cancel()
	watcher.Wait()
	if err == nil && stillNamed(a.state, queueName, queue) {
		a.queue = queue
		return nil
	}
	unlock(queue)
	if ended {
		return nil
	}
	return err
}

// longestNap limits the time until the first waiter looks at the record again. A watch may miss a change. Go's timers
// also stop while the machine is suspended, but leases do not.
const longestNap = 500 * time.Millisecond

// waitForChange waits until the record changes, a holder dies, or the next lease ends.
func (a *acquisition) waitForChange(ctx context.Context) error {
	if a.changes == nil {
		a.changes = newWatch(a.state)
		return nil // try again first, since the record may have changed before the watch began
	}
	a.changes.follow(a.lock, a.obstacles)
	nap := longestNap
	for _, h := range a.obstacles {
		if h.Expires != 0 {
			nap = min(nap, h.Expires.Sub(now())+time.Millisecond)
		}
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-a.changes.changed:
	case <-time.After(nap):
	}
	return nil
}
