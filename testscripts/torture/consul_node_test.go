//go:build testall

package torture_test

import (
	"cmp"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testscripts/torture"
)

// consulNodeService is a cluster whose contenders use node=. Their sessions must outlast every server, so unlike
// consulClusterService, it never waits for replayed lock-delays. It freezes no server, because a frozen leader may end
// sessions early even with node=, as the manual says.
func consulNodeService(t *testing.T) (torture.Service, []torture.Fault) {
	c := startConsulCluster(t)
	c.query = "?node=dlock-sessions"
	var one sync.Mutex
	removals := 0
	t.Cleanup(func() {
		if removals == 0 {
			t.Error("no server was removed: the run shows nothing")
		}
	})
	fault := func(name string, every time.Duration, strike func()) torture.Fault {
		return torture.OwnFault(name, every, func() bool {
			one.Lock()
			defer one.Unlock()
			strike()
			return true
		})
	}
	return c.service(), []torture.Fault{
		fault("remove member", time.Second, func() {
			c.restartUnderLocks(cmp.Or(c.stepServer(), c.anyServer()), c.removeDuringStarts)
			removals++
		}),
		fault("rolling restart", 45*time.Second, func() {
			for _, s := range c.servers {
				c.restartUnderLocks(s, c.remove)
				removals++
			}
		}),
		fault("kill member", 20*time.Second, func() {
			c.restartUnderLocks(c.anyServer(), func(s *consultest.Server) { s.Kill() })
		}),
	}
}

// restartUnderLocks takes a server down and restores it, and fails the test if that ends a session before its lease.
// It watches locks of its own, because the contenders end their sessions whenever they like.
func (c consulCluster) restartUnderLocks(s *consultest.Server, takeDown func(*consultest.Server)) {
	b := openService(c.url(s, "witnesses"))
	defer b.Close()
	var witnesses []backend.Hold
	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)} {
		for _, ttl := range []time.Duration{stepTTL, time.Hour} {
			h, err := b.Acquire(c.t.Context(), backendtest.Detached(backendtest.Request(uuid.NewString(), mode), ttl))
			if err != nil {
				c.t.Error(err)
				continue
			}
			witnesses = append(witnesses, h)
		}
	}
	takeDown(s)
	c.restore(s)
	for _, h := range witnesses {
		err := h.Release(c.t.Context(), nil)
		if left := h.Grant().Lease.Deadline().Sub(boottime.Now()); err != nil && left > 0 {
			c.t.Errorf("a session created through %s ended %v before its lease: %v", nodeName(s), left, err)
		}
	}
}
