//go:build !linux || portable

package kernellock

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// WakeUp is nil, since Wait uses no signal on this system.
var WakeUp os.Signal

// block tries again every 100 ms, since this system cannot cancel a blocked flock(2).
func (c Call) block(ctx context.Context, how int) error {
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pause):
		}
		if err := c.Do(how | unix.LOCK_NB); !errors.Is(err, ErrBusy) {
			return err
		}
	}
}

// Range returns a call that fails, since it needs the open file description locks of Linux.
func Range(fd int, start, length int64) Call {
	return func(int) error { return unix.EOPNOTSUPP }
}
