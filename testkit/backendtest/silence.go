package backendtest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/testkit/relay"
)

// renewalLeavesSilentConnections lets all open connections of a holder fall silent, as they do when a firewall forgets them.
// New ones work. A short lease would not last if the renewals tried one idle connection after the other.
func renewalLeavesSilentConnections(t *testing.T, e *env) {
	type path struct {
		server         string
		endpoint, link *relay.Relay // in this order between client and server
	}
	var paths []path
	b := e.DialVia(func(addr string) string {
		link := relay.New(t, addr)
		endpoint := relay.New(t, link.Addr())
		paths = append(paths, path{addr, endpoint, link})
		return endpoint.Addr()
	})
	defer b.Close()
	req := Request("j", Exclusive)
	req.TTL = time.Hour
	h := MustAcquire(t, b, req)

	for _, p := range paths {
		p.link.Delay(20 * time.Millisecond) // so that requests overlap, and each opens a connection
	}
	var requests sync.WaitGroup
	for range 6 {
		requests.Go(func() { _, _ = b.Inspect(t.Context(), "j") }) // a failure only leaves one connection fewer
	}
	requests.Wait()
	pace := h.Grant().Lease.RetryEvery()
	for _, p := range paths {
		p.endpoint.Route(p.server)
		p.link.Hole()
		// After a slow answer, the client needs longer to tell silence from slowness. A holder would keep trying meanwhile,
		// but this test has only a few tries. With a short lease, that delay can stop a job (docs/reference/outages.md).
		pace = retry.Timeout(p.endpoint.Addr(), pace)
	}

	renewBesideHangingTries(t, h, pace)
	for _, p := range paths {
		p.link.Pass()
	}
	MustRelease(t, h)
}

// renewBesideHangingTries overlaps renewals at this pace until one succeeds. It replaces those that fail, but lets
// only a few hang, and gives them no timeout.
func renewBesideHangingTries(t *testing.T, h backend.Hold, pace time.Duration) {
	const maxHanging = 3
	var tries sync.WaitGroup
	defer tries.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	answers := make(chan error, maxHanging)
	next := time.After(0)
	for hanging := 0; ; {
		select {
		case <-next:
			next = time.After(pace)
			if hanging < maxHanging {
				hanging++
				tries.Go(func() {
					_, err := h.Renew(ctx)
					answers <- err
				})
			}
		case err := <-answers:
			if err == nil {
				return
			}
			if !backend.Retryable(err) {
				t.Fatalf("renew: %v", err)
			}
			hanging--
		case <-ctx.Done():
			t.Fatal("no renewal has reached the server over a new connection")
		}
	}
}
