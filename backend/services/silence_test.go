//go:build testall

package services_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/renew"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/zktest"
)

// Each address in the URL falls silent in turn. Two addresses of one server stand for two members of a cluster.
func TestHolderTriesEveryServer(t *testing.T) {
	twice := func(addr string) []string { return []string{addr, addr} }
	for form, start := range map[string]func(*testing.T) []string{
		"etcd://$HOSTS/x":               func(t *testing.T) []string { return twice(etcdtest.Start(t).Addr()) },
		"zk://$HOSTS/x":                 func(t *testing.T) []string { return twice(zktest.Start(t).Addr()) },
		postgrestest.URL("$HOSTS", "d"): func(t *testing.T) []string { return twice(postgrestest.Start(t).Addr()) },
		"redlock://$HOSTS": func(t *testing.T) []string {
			return []string{redistest.Start(t).Addr(), redistest.Start(t).Addr(), redistest.Start(t).Addr()}
		},
	} {
		t.Run(backend.SchemeOf(form), func(t *testing.T) {
			servers, addrs := relays(t, start(t))
			h := backendtest.MustAcquire(t, mustOpen(t, strings.Replace(form, "$HOSTS", strings.Join(addrs, ","), 1)), lasting("j"))
			lease := h.Grant().Lease
			for _, silent := range servers {
				silent.Hole()
				lease = awaitRenewal(t, h, lease)
				silent.Pass()
			}
			backendtest.MustRelease(t, h)
		})
	}
}

// awaitRenewal renews a lease as a holder does, but starts at once.
func awaitRenewal(t *testing.T, h backend.Hold, lease backend.Lease) backend.Lease {
	t.Helper()
	renewed := make(chan struct{})
	done := sync.OnceFunc(func() { close(renewed) })
	lease.Every = time.Millisecond
	keeper := renew.Keep(h, lease, renew.Config{OnLease: func(backend.Lease) { done() }})
	defer keeper.Stop()
	select {
	case <-renewed:
	case loss := <-keeper.Lost():
		t.Fatalf("the lock was lost: %v", loss.Err)
	case <-time.After(backendtest.Patience):
		t.Fatal("no renewal has reached another server")
	}
	return keeper.Lease()
}
