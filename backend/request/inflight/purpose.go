package inflight

import "context"

type (
	renewalKey struct{} // set by Renewals.Overlap
	startKey   struct{} // set by ForStart
)

// ForStart marks the requests for a lock that no work depends on yet. After a long wait in the queue, each start of a burst
// has to renew its new lease. That must not hold up the locks that are in use, and can't wait behind the other starts either.
func ForStart(ctx context.Context) context.Context { return context.WithValue(ctx, startKey{}, true) }

func (l *Limiter) laneFor(ctx context.Context) *lane {
	switch {
	case ctx.Value(renewalKey{}) == nil:
		return l.general
	case ctx.Value(startKey{}) != nil:
		return l.startRenewals
	}
	return l.holderRenewals
}
