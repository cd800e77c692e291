package redis

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/request/contend"
)

// hold is an acquired lock.
type hold struct {
	b          *Backend
	name       string
	host       string // of the owner
	start      uint64 // when the lock was taken, in microseconds on the clock of the server
	keys       lockKeys
	ttl        time.Duration
	grant      backend.Grant
	unanswered bool // an earlier request to take the lock may still arrive
}

// Grant returns the token, the fencing token and the first lease.
func (h *hold) Grant() backend.Grant { return h.grant }

// Renew extends the lease. If too few replicas have the new end, it fails, and the holder must count on the old one.
func (h *hold) Renew(ctx context.Context) (backend.Lease, error) {
	ctx = rediscommon.ForHolder(ctx, h.grant.Token)
	sent := h.b.clock()
	raw, err := h.b.runReplicated(ctx, renewScript, h.keys, h.grant.Token, h.name, h.ttl.Milliseconds())
	r := decodeRenew(raw)
	if err == nil {
		err = h.b.refuseReplica(ctx)
	}
	if err == nil {
		err = h.refusal(r.result)
	}
	if err != nil {
		return backend.Lease{}, err
	}
	if !h.b.justAttached.Swap(false) {
		h.b.checkEviction.Do(h.b.warnOfEviction)
	}
	return backend.NewLease(sent, r.left, h.ttl), nil
}

// Release releases the lock.
func (h *hold) Release(ctx context.Context, ran *backend.Result) error {
	return h.end(ctx, releaseScript, h.grant.Token, runText(h.start, h.host, ran))
}

// Detach stores the last run, and leaves a detached lock that ends after left.
func (h *hold) Detach(ctx context.Context, left time.Duration, ran *backend.Result) error {
	if left <= 0 {
		return h.Release(ctx, ran)
	}
	return h.end(ctx, detachScript, h.grant.Token, h.name, runText(h.start, h.host, ran), rediscommon.Millis(left))
}

// end runs the last script of this hold, and repeats it if necessary.
func (h *hold) end(ctx context.Context, s script, args ...any) error {
	args = withBlock(h.unanswered, args...)
	return contend.Release(ctx, func(ctx context.Context) error {
		raw, err := h.b.run(rediscommon.ForHolder(ctx, h.grant.Token), s, h.keys, args...)
		if err != nil {
			return err
		}
		return h.refusal(decodeResult(raw))
	})
}

// refusal is result.refusal with the server and the cause of a loss.
func (h *hold) refusal(r result) error {
	if r.status == "lost" {
		return r.loss.On(h.b.server())
	}
	return r.refusal()
}
