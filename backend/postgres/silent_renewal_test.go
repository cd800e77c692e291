//go:build testall

package postgres

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/relay"
)

// Once a renewal hangs, the other open connections are probably dead too, so the next renewal waits for a slow login.
func TestRenewalPrefersASlowLoginToASilentConnection(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	oldPath, newPath := relay.New(t, server.Addr()), relay.New(t, server.Addr())
	endpoint := relay.New(t, oldPath.Addr())
	b := use(t, postgrestest.URL(endpoint.Addr(), "postgres"))
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	openSecondSession := func(ctx context.Context, _ *session) error {
		return b.with(ctx, func(context.Context, *session) error { return nil })
	}
	if err := b.with(t.Context(), openSecondSession); err != nil {
		t.Fatal(err)
	}
	endpoint.Route(newPath.Addr())
	oldPath.Hole()
	newPath.HoldReplies()

	var hanging sync.WaitGroup
	defer hanging.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
	defer cancel()
	before := endpoint.Requests()
	hanging.Go(func() { _, _ = h.Renew(ctx) })
	backendtest.Eventually(t, "the first renewal is on its way", func() bool { return endpoint.Requests() > before })

	defer time.AfterFunc(2*retry.ShortTimeout, newPath.Pass).Stop()
	if _, err := h.Renew(ctx); err != nil {
		t.Errorf("the second renewal: %v", err)
	}
}
