//go:build testall

package zookeeper_test

import (
	"bytes"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/zktest"
)

// A renewal that was sent in time arrives after another run has found the lease expired, but before its eviction. The test
// writes that renewal itself, since a holder would have to beat the end of a short lease.
func TestEvictionSparesALeaseThatWasJustRenewed(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	admin := server.Client()
	req := backendtest.Detached(exclusive(time.Second), time.Second)
	holder := backendtest.MustAcquire(t, dial(t, server.URL()+"/x"), req)
	node := "/x/j/" + slices.Min(children(t, admin, "/x/j")) // "-lock-" has the lease, and sorts before its twin
	renewal := bytes.Replace([]byte(get(t, admin, node)), []byte(`"ttl_ms":1000`), []byte(`"ttl_ms":3600000`), 1)

	deletion := []byte("\x00\x00\x00\x02\x00\xff\xff\xff\xff") // the header of a delete in a transaction
	var renewed atomic.Bool
	r := relay.New(t, server.Addr())
	r.Intercept(func(q relay.Request) {
		if bytes.Contains(q.Data, deletion) && bytes.Contains(q.Data, []byte(node)) && !renewed.Swap(true) {
			if _, err := admin.Set(node, renewal, -1); err != nil {
				t.Errorf("the renewal: %v", err)
			}
		}
	})
	other := dial(t, "zk://"+r.Addr()+"/x")
	backendtest.Eventually(t, "an eviction", func() bool {
		next := exclusive(time.Minute)
		next.Outage = backendtest.Patience
		backendtest.MustBeBusy(t, other, next)
		return renewed.Load()
	})
	backendtest.MustRelease(t, holder)
}
