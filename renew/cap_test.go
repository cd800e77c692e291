package renew

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
)

const longTTL, shortTTL, longGrace = 180 * time.Second, 3 * time.Second, 50 * time.Second

// lowering is a script that can lower its TTL once, from longTTL.
type lowering struct {
	*script
	lowered chan struct{}
	capped  atomic.Pointer[backend.Lease]
}

func keepLowering(t *testing.T, replies ...reply) (*lowering, *Keeper) {
	s := &lowering{script: newScript(longTTL, replies...), lowered: make(chan struct{})}
	k := Keep(s, backend.NewLease(s.now(), longTTL, longTTL), s.config(longGrace))
	t.Cleanup(func() { k.Stop() })
	return s, k
}

func (s *lowering) Renew(ctx context.Context) (backend.Lease, error) {
	l, err := s.script.Renew(ctx)
	return backend.NewLease(l.Sent, l.TTL, l.TTL), err
}

func (s *lowering) LeaseCap() backend.LeaseCap {
	if l := s.capped.Load(); l != nil {
		return backend.LeaseCap{Lease: *l}
	}
	return backend.LeaseCap{Lowered: s.lowered}
}

// lower answers a request that was sent 100 ms ago.
func (s *lowering) lower(ttl time.Duration) backend.Lease {
	l := backend.NewLease(s.now().Add(-100*ms), ttl, ttl)
	s.capped.Store(&l)
	close(s.lowered)
	synctest.Wait()
	return l
}

func (s *lowering) wantOnlyLease(t *testing.T, want backend.Lease) {
	t.Helper()
	if got := s.saw().leases; len(got) != 1 || got[0] != want {
		t.Errorf("OnLease got %+v, want only %+v", got, want)
	}
}

func TestCappedLeaseIsRenewedAtOnceAndAtItsOwnPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, k := keepLowering(t)
		s.kept(t, k, 1500*ms)
		s.then(reply{ttl: shortTTL})
		s.lower(shortTTL)
		if asked := s.saw().asked; len(asked) != 1 {
			t.Errorf("renewals at %v, want one at once", asked)
		}
		s.kept(t, k, longTTL)
	})
}

func TestLateAnswerDoesNotUndoACap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, k := keepLowering(t, reply{after: time.Second})
		s.then(reply{hangs: true})
		s.kept(t, k, backend.Pace(longTTL)+500*ms)
		want := s.lower(shortTTL)
		loss, _ := s.lost(t, k, shortTTL)
		if s.now() != want.StopAt(longGrace) || loss.Kill != want.KillAt() || loss.End != want.Deadline() {
			t.Errorf("loss %+v at %v for the lease %+v", loss, s.now(), want)
		}
		s.wantOnlyLease(t, want)
		if risks := s.saw().risks; len(risks) != 1 {
			t.Errorf("warnings before the loss: %v", risks)
		}
	})
}

func TestCapNeverExtendsALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, k := keepLowering(t)
		s.then(reply{hangs: true})
		first := k.Lease()
		s.kept(t, k, longTTL/2)
		s.lower(longTTL * 3 / 4)
		if loss, _ := s.lost(t, k, longTTL); loss.Kill > first.KillAt() || loss.End > first.Deadline() {
			t.Errorf("loss %+v for the lease %+v", loss, first)
		}
	})
}

func TestCapShortensTheGracePeriodAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, k := keepLowering(t, reply{err: backend.ErrRevoked})
		s.lost(t, k, longTTL)
		s.wantOnlyLease(t, s.lower(shortTTL))
	})
}
