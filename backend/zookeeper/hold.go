package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/rules/record"
)

// hold is a lock that lasts as long as its session.
type hold struct {
	lock
	use     *use
	entry   entry
	run     record.Run
	last    lastRun // before this run
	grant   backend.Grant
	lost    chan error
	unwatch context.CancelFunc

	confirmed chan struct{} // closed when no request of take is pending

	renewed atomic.Pointer[renewal] // the latest, or nil

	mu      sync.Mutex
	data    entryData // what the entry's first node contains
	version int32     // of that node
}

// renewal is an acknowledged write of the entry's node.
type renewal struct {
	version int32
	lease   backend.Lease
}

var (
	_ backend.LossReporter = (*hold)(nil)
	_ backend.Detacher     = (*hold)(nil)
	_ backend.LeaseCapper  = (*hold)(nil)
)

// Grant returns the token, the fencing token, the first lease and the last run.
func (h *hold) Grant() backend.Grant {
	g := h.grant
	g.Lease = h.LeaseCap().Apply(g.Lease)
	return g
}

// LeaseCap implements backend.LeaseCapper.
func (h *hold) LeaseCap() backend.LeaseCap { return h.s.leaseCap() }

// Lost returns the channel that reports the loss of the lock.
func (h *hold) Lost() <-chan error { return h.lost }

// stored returns the data of the entry, and the version of its node.
func (h *hold) stored() (entryData, int32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.data, h.version
}

// learn notes what others have written into this version of the entry. Overlapping requests may report an older one later.
func (h *hold) learn(data entryData, version int32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if version < h.version {
		return
	}
	h.data.Format, h.data.Revoked, h.data.RevokedBy, h.version = data.Format, data.Revoked, data.RevokedBy, version
}

// reread reads the entry after its version has changed.
func (h *hold) reread(ctx context.Context) error {
	now, err := h.read(ctx, h.entry)
	if err == nil {
		h.learn(now.entryData, now.stat.Version)
	}
	return err
}

// awaitConfirmation keeps a request from overtaking that of confirmLater.
func (h *hold) awaitConfirmation(ctx context.Context) error {
	select {
	case <-h.confirmed:
		return nil
	case <-ctx.Done():
		return h.b.noAnswer(nil, context.Cause(ctx))
	}
}

// Renew writes the entry's node. An acknowledged write proves that the session is alive, which a read does
// not. If somebody else has written the node, the lock may have been revoked.
func (h *hold) Renew(ctx context.Context) (backend.Lease, error) {
	err := h.awaitConfirmation(ctx)
	if err == nil {
		err = h.awaitServer(ctx)
	}
	for err == nil {
		data, version := h.stored()
		if data.Revoked {
			return backend.Lease{}, backend.RevokedBy(data.RevokedBy)
		}
		sent := h.b.clock()
		var stat *zk.Stat
		if stat, err = h.rewrite(ctx, h.entry, data, version); err == nil {
			h.learn(data, stat.Version)
			lease := h.s.lease(sent)
			h.renewed.Store(&renewal{stat.Version, lease})
			return lease, nil
		}
		if is(err, zk.ErrBadVersion) {
			if other := h.renewed.Load(); other != nil && other.version > version { // renewals overlap on a slow server
				return h.LeaseCap().Apply(other.lease), nil
			}
			err = h.reread(ctx)
		}
	}
	if _, why := h.s.isUp(); isRejection(why) && errors.Is(err, context.DeadlineExceeded) {
		err = h.b.noAnswer(why, zk.ErrNoServer) // package renew would not show the reason of a timeout
	}
	return backend.Lease{}, h.b.asLoss(err)
}

// awaitServer waits for a connection while the servers reject the session, so that a renewal succeeds just after an election.
// It ends once the next renewal has taken over, which is in time to tell the user the reason.
func (h *hold) awaitServer(ctx context.Context) error {
	if _, why := h.s.isUp(); !isRejection(why) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, backend.Lease{TTL: h.s.timeout()}.RetryEvery())
	defer cancel()
	return h.s.awaitConnection(ctx, nil)
}

// asLoss returns backend.ErrLost if the error of a request for the entry's node means that, and otherwise err.
func (b *Backend) asLoss(err error) error {
	switch {
	case expired(err):
		return fmt.Errorf("%w on %s: the session has expired", backend.ErrLost, b.opts.address())
	case is(err, zk.ErrNoNode):
		return fmt.Errorf("%w on %s: somebody has deleted its node", backend.ErrLost, b.opts.address())
	}
	return err
}

// awaitChange checks the lock, and then waits until its entry or the session may have changed.
func (h *hold) awaitChange(ctx context.Context) error {
	now, events, err := h.readAndWatch(ctx, h.entry.node)
	if err != nil {
		return h.b.asLoss(err)
	}
	if now.Revoked {
		return backend.RevokedBy(now.RevokedBy)
	}
	select {
	case <-events:
	case <-h.s.life.Done():
	case <-ctx.Done():
	}
	return nil
}

// Release deletes the entry, and records in the same step how the run has ended. Then it leaves the session, whose end
// also deletes an entry that this user may not delete.
func (h *hold) Release(ctx context.Context, ran *backend.Result) error {
	h.unwatch()
	err := h.end(ctx, h.deletions(h.entry.nodes(), anyVersion), ran)
	defer h.leaveAfter(err, h.use, h.entry.token)
	if errors.Is(err, backend.ErrDenied) {
		return h.end(ctx, nil, ran)
	}
	return err
}

// Detach replaces the entry by a detached one with the same position, and records in the same step how the run has ended.
func (h *hold) Detach(ctx context.Context, left time.Duration, ran *backend.Result) (err error) {
	h.unwatch()
	defer func() { h.leaveAfter(err, h.use, h.entry.token) }()
	for {
		data, version := h.stored()
		if data.Revoked {
			return h.Release(ctx, ran)
		}
		data.Owner.Kind, data.Owner.MinHold = backend.Detached, true
		data.TTL, data.Fence = (left + time.Millisecond - 1).Milliseconds(), h.grant.Fence
		if err := h.end(ctx, h.detachment(h.entry, version, data), ran); !is(err, zk.ErrBadVersion) {
			return err
		}
		if err := h.reread(ctx); err != nil {
			return h.b.asLoss(err)
		}
	}
}

// end makes changes to the queue, and ends the run.
func (h *hold) end(ctx context.Context, changes []any, ran *backend.Result) error {
	if err := h.awaitConfirmation(ctx); err != nil {
		return err
	}
	var ended *record.Run
	if ran != nil {
		ended = new(h.run)
		ended.Result = ran
	}
	return contend.Release(ctx, func(ctx context.Context) error {
		err := h.endRun(ctx, h.entry.token, changes, h.last, ended)
		if is(err, zk.ErrBadVersion) {
			return zk.ErrBadVersion // the same changes cannot succeed
		}
		return err
	})
}
