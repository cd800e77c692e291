package acquire

import (
	"context"
	"errors"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/engine/keeper"
	"github.com/dlock/dlock/engine/owner"
)

// AwaitEndedScripts waits for the release of each holder that is a script of this host and has ended. Its keeper begins the
// release only then, so the next call of that script may come first. It reports whether there was such a holder.
func AwaitEndedScripts(ctx context.Context, holders []backend.Holder) (found bool) {
	ctx, cancel := context.WithTimeout(ctx, patience.Finishing(0)) // the service may be slow
	defer cancel()
	for _, h := range holders {
		ended := h.Owner.Watched && owner.StateOf(h.Owner) == owner.Ended
		halfReleased := h.Owner.Kind == backend.Foreign && h.Token != "" // Tair releases in two steps
		if ended || halfReleased {
			keeper.Finish(ctx, h.Token)
			found = true
		}
	}
	return found
}

// worthSecondTry waits for the ended scripts that have made a request fail, and reports whether there were any.
func worthSecondTry(ctx context.Context, err error) bool {
	busy, isBusy := errors.AsType[*backend.BusyError](err)
	return isBusy && AwaitEndedScripts(ctx, busy.Holders) && ctx.Err() == nil
}
