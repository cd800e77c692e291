package acquire

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/backend/request/retry"
)

// limitWait returns a context that ends with errWaitOver at the end of a wait. If the service does not work then, the
// wait goes on until it does, or for patience.PastWait.
func (w *waiter) limitWait(ctx context.Context, req backend.Request, outage *outage) (context.Context, context.CancelFunc) {
	end := w.asked.Add(w.o.Wait)
	extra := patience.PastWait(req, w.b.Limits().Login, time.Until(end))
	if extra == 0 || w.b.Limits().NoDeadline { // a kernel always answers
		return context.WithDeadlineCause(ctx, end, errWaitOver)
	}
	ctx, stop := context.WithTimeoutCause(ctx, max(0, time.Until(end))+extra, errWaitOver)
	ctx, leave := context.WithCancelCause(ctx)
	go func() {
		for pause := time.Until(end); retry.Sleep(ctx, pause) == nil; pause = 100 * time.Millisecond {
			if !outage.isShorterThan(extra) {
				leave(errWaitOver)
			}
		}
	}()
	return ctx, func() {
		leave(nil)
		stop()
	}
}
