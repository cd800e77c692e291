package cmd

import (
	"context"

	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/internal/locks"
	"github.com/dlock/dlock/internal/text"
)

// watchCleanup must be called before a lock is requested. hurry is the context for cleaning up. finish waits until the
// unused locks have been given back, and warns about those that may be left.
func (a *app) watchCleanup(service *locks.Service) (hurry context.Context, finish func()) {
	hurry, stop := interrupt.CleanupContext()
	return hurry, func() {
		defer stop()
		for _, req := range service.AwaitCleanup(hurry) {
			release := "release --force --now --yes" // safe, because nothing runs under this token
			if req.Detached {
				release = "release"
			}
			a.ui.Warn(req.Name, "the lock may be held for up to %s, because the lock service did not confirm the cleanup", text.Exact(service.Lifetime(req)))
			a.ui.FollowUp("to free it sooner: " + a.settings.next(release, req.Name, req.Token))
		}
	}
}
