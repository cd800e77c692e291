package contend

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/retry"
)

// Outlast returns the time limit with which Retry and Release outlast an outage of this length, or 0 for 0.
func Outlast(outage time.Duration) time.Duration { return retry.Outlast(outage) }

// BeforeLastTry shortens the limit of a try, so that another can follow before the deadline of ctx. A try that began
// during an outage may never be answered.
func BeforeLastTry(ctx context.Context, limit time.Duration) time.Duration {
	return retry.BeforeLastAttempt(ctx, limit)
}

// Overtime returns how much longer than usual Acquire may need for its first answer, because of req.Outage and
// req.Connect.
func Overtime(req backend.Request) time.Duration {
	if req.Outage == 0 {
		return req.Connect
	}
	return Outlast(req.Outage) + 2*req.Connect // for the last try in the outage, and for the one after it
}
