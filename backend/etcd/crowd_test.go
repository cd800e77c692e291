//go:build testall

package etcd_test

import (
	"context"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/relay"
)

func TestCrowd(t *testing.T) {
	t.Parallel()
	url := etcdtest.Start(t).URL()
	backendtest.RunCrowded(t, 60, open(t, url), open(t, url))
}

// The renewal has so much time that no timeout makes it move on.
func TestRenewalLeavesASilentServer(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	relays := []*relay.Relay{relay.New(t, server.Addr()), relay.New(t, server.Addr())}
	h := backendtest.MustAcquire(t, open(t, "etcd://"+relays[0].Addr()+","+relays[1].Addr()), request("j"))
	var used *relay.Relay
	backendtest.Eventually(t, "a renewal that is too quick for a change of servers", func() bool {
		began, before := time.Now(), relays[1].Requests()
		_, err := h.Renew(t.Context())
		used = relays[min(1, relays[1].Requests()-before)]
		return err == nil && time.Since(began) < time.Second
	})
	used.Hole()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	backendtest.Eventually(t, "a renewal that doesn't wait for the silent server", func() bool {
		began := time.Now()
		if _, err := h.Renew(ctx); err != nil {
			t.Fatal(err)
		}
		return time.Since(began) < time.Second
	})
}
