package sqlcommon

import (
	"context"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/retry"
)

// answerGap is the silence after which a renewal no longer holds up the next one, unless its server is known to be slow.
const answerGap = 250 * time.Millisecond

// Renewals coordinates the renewals of one hold. While one is getting answers, later ones share its result. On a slow server,
// they would otherwise each open a connection, and keep changing the row that the others have just read.
type Renewals struct {
	mu     sync.Mutex
	newest *renewal // nil if it has ended, or if any renewal has succeeded since it began
}

// renewal is one call of Renew.
type renewal struct {
	began  boottime.Instant
	silent chan struct{} // closed when an answer is overdue
	ended  chan struct{} // closed when lease and err are set
	lease  backend.Lease
	err    error
}

// Renew renews a lease on a connection that was opened after openedAfter, which is zero if any connection will do.
type Renew func(ctx context.Context, openedAfter boottime.Instant) (backend.Lease, error)

// Do calls renew, unless an earlier renewal succeeds first. It waits for that during at most a third of the time that ctx
// leaves. While an earlier renewal hangs, all older connections may be dead.
func (r *Renewals) Do(ctx context.Context, address string, renew Renew) (backend.Lease, error) {
	var impatient <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		impatient = time.After(time.Until(deadline) / 3)
	}
	own := &renewal{silent: make(chan struct{}), ended: make(chan struct{})}
	var hanging *renewal
	for earlier := r.begin(own, nil); earlier != nil; earlier = r.begin(own, hanging) {
		select {
		case <-earlier.ended:
			if earlier.err == nil {
				return earlier.lease, nil
			}
		case <-earlier.silent:
			hanging = earlier
		case <-impatient:
			hanging, impatient = earlier, time.After(0)
		case <-ctx.Done():
			return backend.Lease{}, backend.NetworkError(address, ctx.Err())
		}
	}
	var openedAfter boottime.Instant
	if hanging != nil {
		openedAfter = hanging.began
	}
	ctx, stop := retry.AfterSilence(ctx, answerGap, func() { close(own.silent) })
	defer stop()
	defer r.end(own)
	own.lease, own.err = renew(ctx, openedAfter)
	return own.lease, own.err
}

// begin makes own the newest renewal and returns nil, or returns the one to wait for. It doesn't wait for hanging.
func (r *Renewals) begin(own, hanging *renewal) (earlier *renewal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newest != nil && r.newest != hanging {
		return r.newest
	}
	own.began = boottime.Now()
	r.newest = own
	return nil
}

func (r *Renewals) end(own *renewal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newest == own || own.err == nil {
		r.newest = nil
	}
	close(own.ended)
}
