package cmd

import (
	"context"

	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/internal/text"
)

// watchCleanup must be called before a lock is requested. cleanupCtx is the context for cleaning up. finish waits until the
// unused locks have been given back, and warns about those that may be left.
func (a *app) watchCleanup(service *engine.Service) (cleanupCtx context.Context, finish func()) {
	cleanupCtx, stop := interrupt.CleanupContext()
	return cleanupCtx, func() {
		defer stop()
		for _, req := range service.AwaitCleanup(cleanupCtx) {
			a.ui.Warn(req.Name, "the lock may be held for up to %s, because the lock service did not confirm the cleanup", text.Exact(service.Lifetime(req)))
			a.ui.FollowUp(a.leftoverHint(service, req))
		}
	}
}

func (a *app) leftoverHint(service *engine.Service, req cleanup.Leftover) string {
	// On Consul, a dead waiter never becomes a holder, so no release would find it.
	if req.WasWaiting && service.Limits().Kind == "consul" {
		return "to free it sooner, destroy the session of the waiter with the token " + req.Token +
			": see docs/backends/consul.md#removing-a-dead-waiter"
	}
	release := "release --force --now --yes" // safe, because nothing runs under this token
	if req.Detached {
		release = "release"
	}
	return "to free it sooner: " + a.settings.suggest(release, req.Name, req.Token)
}
