//go:build testall

package zookeeper

import (
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/zktest"
)

// A renewal doesn't read an entry that it remembers. The test changes that memory, as if it came from a leader whose clock
// was a day ahead.
func TestRenewalStoresNoTimeOfAnEarlierLeader(t *testing.T) {
	t.Parallel()
	opts, err := ParseURL(zktest.Start(t).URL() + "/x")
	if err != nil {
		t.Fatal(err)
	}
	b := New(opts)
	t.Cleanup(func() { b.Close() })
	req := backendtest.Detached(backendtest.Request("j", backendtest.Exclusive), time.Hour)
	backendtest.MustAcquire(t, b, req)
	backendtest.Eventually(t, "a renewal", func() bool {
		h, err := b.Attach(t.Context(), req.Name, req.Token, 0)
		if err == nil {
			h.(*detachedHold).seen.Load().stat.Mtime += (24 * time.Hour).Milliseconds()
			_, err = h.Renew(t.Context())
		}
		return err == nil
	})
	if s := backendtest.InspectOne(t, b, req.Name); len(s.Holders) != 1 || s.Holders[0].Left > req.TTL {
		t.Errorf("the holders are %+v, want one with at most %v left", s.Holders, req.TTL)
	}
}
