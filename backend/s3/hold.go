package s3

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/inflight"
)

// hold wraps a hold from package record, so that repeated renewals on a slow store don't pile up in the limiter's queue.
type hold struct {
	backend.Hold
	backend.Detacher
	limiter  *inflight.Limiter
	renewals inflight.Renewals
}

// newHold wraps a result of the engine.
func (b *Backend) newHold(h backend.Hold, err error) (backend.Hold, error) {
	if err != nil {
		return nil, err
	}
	return &hold{Hold: h, Detacher: h.(backend.Detacher), limiter: b.limiter}, nil
}

// Attach returns the lock that dlock acquire took with this token.
func (b *Backend) Attach(ctx context.Context, name, token string, ttl time.Duration) (backend.Hold, error) {
	return b.newHold(b.Engine.Attach(ctx, name, token, ttl))
}

// Renew extends the lease.
func (h *hold) Renew(ctx context.Context) (backend.Lease, error) {
	return h.renewals.Overlap(ctx, h.limiter, h.Hold.Renew)
}
