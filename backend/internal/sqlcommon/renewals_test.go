//go:build testall

package sqlcommon_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
)

// Renewals that overlap on a slow server would each open a connection, and invalidate each other's reads.
func TestRenewalJoinsOneThatGetsAnswers(t *testing.T) {
	eachSite(t, false, func(t *testing.T, s site) {
		link := relay.New(t, s.server)
		b := open(t, strings.Replace(s.direct, s.server, link.Addr(), 1))
		h := backendtest.MustAcquire(t, b, lasting("j"))
		backendtest.Eventually(t, "a renewal shares the lease of an earlier one", func() bool {
			link.DelayReplies(time.Second)
			mustRenew(t, h) // shows that the server is slow
			before := link.Requests()
			var first backend.Lease
			var earlier sync.WaitGroup
			earlier.Go(func() { first, _ = h.Renew(t.Context()) }) // after a failure, the leases differ
			backendtest.Eventually(t, "the first renewal is on its way", func() bool { return link.Requests() > before })
			second, err := h.Renew(t.Context())
			earlier.Wait()
			return err == nil && second == first
		})
	})
}

// With a short lease, the second try starts while the idle connections still look fresh.
func TestOverlappingRenewalSkipsIdleConnections(t *testing.T) {
	eachSite(t, false, func(t *testing.T, s site) {
		link := relay.New(t, s.server)
		endpoint := relay.New(t, link.Addr())
		b := open(t, strings.Replace(s.direct, s.server, endpoint.Addr(), 1))
		h := backendtest.MustAcquire(t, b, lasting("j"))
		link.Delay(20 * time.Millisecond) // so that requests overlap, and each opens a connection
		var requests sync.WaitGroup
		for range 4 {
			requests.Go(func() { _, _ = b.Inspect(t.Context(), "j") }) // a failure only leaves one connection fewer
		}
		requests.Wait()

		endpoint.Route(s.server)
		link.Hole()
		before := link.Requests()
		ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
		defer requests.Wait()
		defer cancel()
		requests.Go(func() { _, _ = h.Renew(ctx) })
		backendtest.Eventually(t, "the first renewal hangs", func() bool { return link.Requests() > before })
		if _, err := h.Renew(ctx); err != nil {
			t.Errorf("the second renewal: %v", err)
		}
	})
}
