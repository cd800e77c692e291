package contend

import (
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/cleanup"
)

// withdraw undoes a request that did not get its lock. Like a release, it outlasts no outage that is longer than the lease.
func withdraw(ctx context.Context, req backend.Request, d *timedDriver) {
	scope := cleanup.From(ctx)
	if !d.mayHaveWritten || errors.Is(context.Cause(ctx), backend.ErrClosed) {
		scope = cleanup.Scope{} // the service would only keep refusing
	}
	outage := min(scope.Outage, req.TTL)
	if !d.downSince.IsZero() && time.Since(d.downSince) >= max(outage, outageLimit) {
		outage = 0 // the request has already waited that long
	}
	scope.Run(ctx, outage+lastChance, func(ctx context.Context) bool {
		d.Withdraw(ctx)
		return ctx.Err() == nil
	})
}

// Undo is Retry for the requests of Driver.Withdraw. Its first try is longer, because the request before it has often
// taken its connection with it.
func Undo(ctx context.Context, try func(context.Context) error) error {
	return retry(ctx, shortTryLimit, lastTryLimit, try)
}
