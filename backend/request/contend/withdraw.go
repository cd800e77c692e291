package contend

import (
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/backend/request/retry"
)

// withdraw undoes a request that did not get its lock. Like a release, it outlasts no outage that is longer than the lease.
func (c *contest) withdraw(ctx context.Context) {
	scope := cleanup.From(ctx)
	if !c.mayHaveWritten || errors.Is(context.Cause(ctx), backend.ErrClosed) {
		scope = cleanup.Scope{} // the service would only keep refusing
	}
	scope.WasWaiting = c.hasWaited
	outage := min(scope.Outage, c.req.TTL)
	if !c.downSince.IsZero() && time.Since(c.downSince) >= max(outage, unaskedPatience) {
		outage = 0 // the request has already waited that long
	}
	scope.Run(ctx, outage+retry.LastChance, func(ctx context.Context) bool {
		c.driver.Withdraw(ctx)
		return ctx.Err() == nil
	})
}

// Undo is Retry for the requests of Driver.Withdraw. Its first try is longer, because the request before it has often
// taken its connection with it.
func Undo(ctx context.Context, try func(context.Context) error) error {
	return retry.Do(ctx, retry.Withdraw, try)
}
