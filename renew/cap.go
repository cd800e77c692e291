package renew

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// applyCap shortens the lease if the service has lowered its TTL, and then makes a renewal due at once. The pace and the
// grace period follow, since they are derived from the lease.
func (k *Keeper) applyCap(now boottime.Instant) {
	k.leaseCap = backend.LeaseCapOf(k.renewer)
	if !k.leaseCap.Outdates(k.Lease()) {
		return
	}
	k.setLease(k.leaseCap.Apply(k.Lease()))
	k.tries.due = now
	k.tries.since = 0 // so that the next try reschedules OnRisk
}

// followCapAfterLoss keeps shortening a lost lease until it ends, because the command may still be in a long grace period.
func (k *Keeper) followCapAfterLoss(ctx context.Context) {
	for k.leaseCap.Lowered != nil {
		select {
		case <-k.leaseCap.Lowered:
			k.applyCap(k.cfg.Now())
		case <-time.After(k.Lease().Deadline().Sub(k.cfg.Now())):
			return
		case <-ctx.Done():
			return
		}
	}
}
