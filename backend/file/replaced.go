package file

import (
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// replacedPoll is how often a holder checks that its lock file still has its name. Otherwise another job can lock the
// new file. Only a holder without a watch polls. With --path there is none, since inotify would miss a renamed parent, a changed
// symbolic link and a mount.
const replacedPoll = 400 * time.Millisecond

var _ backend.LossReporter = (*pathLock)(nil)

// Lost returns a channel that delivers ErrLost if somebody removes or replaces the file.
func (l *pathLock) Lost() <-chan error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lost == nil {
		l.lost = make(chan error, 1)
		go l.reportLoss()
	}
	return l.lost
}

// reportLoss checks the path until the lock is lost or released.
func (l *pathLock) reportLoss() {
	for ctx := context.Background(); retry.Sleep(ctx, replacedPoll) == nil; {
		if _, err := l.Renew(ctx); errors.Is(err, errReleased) {
			return
		} else if err != nil {
			l.lost <- err
			return
		}
	}
}

// replaced reports whether the lock file of a hold has lost its name.
func (h *hold) replaced() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.kernel == nil {
		return false
	}
	d, name := h.lockFile()
	return !stillNamed(d, name, h.kernel)
}
