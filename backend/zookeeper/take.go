package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/rules/record"
)

// start describes the request that has made our entry a holder, or may have done so. It is zero without one.
type start struct {
	lease backend.Lease
	fence uint64
	at    int64 // time of the server
	first entry // ours, if the lock's node never had another child. Then nobody can be ahead
}

// take makes a holder of our entry, which the queue admits. If join has done that just before, started says so.
func (w *waiter) take(ctx context.Context, now state, own entry, started start) (backend.Hold, error) {
	h := &hold{lock: w.lock, use: w.use, entry: own, data: w.data(), last: now.last, lost: make(chan error, 1), confirmed: make(chan struct{})}
	h.data.Held = true
	var err error
	var ownRuns int32 // when now was read
	later := w.mayConfirmLater()
	switch {
	case later:
		waited := w.b.clock().Sub(w.joined.answered)
		started = start{lease: w.joined.lease, fence: uint64(w.joined.node.Czxid), at: w.joined.node.Ctime + waited.Milliseconds()}
	case started == start{} || w.b.clock().Sub(started.lease.Sent) > w.timeout/8:
		started, err = h.confirm(ctx)
	default:
		ownRuns = 1
	}
	h.data.Since = started.at
	h.run = record.Run{Host: w.req.Owner.Host, Start: serverTime(started.at), Tracked: true}
	if err == nil && !(h.last.knows(now) && h.last.tidy(ownRuns, h.run.Start)) {
		if !later {
			ownRuns = 1
		}
		h.last, err = w.tidyRuns(ctx, ownRuns, h.run.Start)
	}
	if err != nil {
		return nil, err
	}
	h.last.run = h.last.run.NotAfter(h.run.Start) // so that this run replaces it
	h.grant = backend.Grant{Token: w.req.Token, Fence: started.fence, Lease: started.lease, Last: h.last.run.Status(h.run.Start)}
	w.warnAboutTimeout()
	w.b.markHolder(w.s, w.use)
	var watching context.Context
	watching, h.unwatch = context.WithCancel(context.Background())
	go func() {
		if later {
			h.confirmLater()
		}
		close(h.confirmed)
		contend.ReportLoss(watching, h.lost, h.awaitChange)
	}()
	return h, nil
}

// mayConfirmLater reports whether the command may start while the servers write the confirmation to their disks. The position
// in the queue grants the lock, and after a short wait, the request that joined the queue still proves the lease. Holders of
// slots confirm first, since other waiters depend on their mark.
func (w *waiter) mayConfirmLater() bool {
	lease := w.s.leaseCap().Apply(w.joined.lease)
	isFresh := lease.Ends() && lease.Deadline().Sub(w.b.clock()) > w.timeout*3/4
	return w.joined.node != nil && w.req.Mode.Kind != backend.Slots && isFresh
}

// confirmLater repeats confirm until the server answers or the session ends. The watch reports a loss.
func (h *hold) confirmLater() {
	const pause = 50 * time.Millisecond
	for {
		if _, err := h.confirm(context.Background()); !backend.Retryable(err) || backend.Unchanged(err) || h.s.hasEnded() {
			return
		}
		time.Sleep(pause)
	}
}

// confirm creates the node of our run, and marks our entry as a holder for other waiters. This also proves that
// the session is alive.
func (h *hold) confirm(ctx context.Context) (start, error) {
	run := h.createRun(h.data)
	for {
		sent := h.b.clock()
		data, version := h.stored()
		mark := &zk.SetDataRequest{Path: h.dir + "/" + h.entry.node, Data: queued.Encode(data), Version: version}
		results, err := h.multi(ctx, append([]any{mark}, run...)...)
		if err == nil {
			stat := results[0].Stat
			h.learn(data, stat.Version)
			return start{lease: h.s.lease(sent), fence: uint64(stat.Czxid), at: stat.Mtime}, nil
		}
		refused, _ := errors.AsType[*refusedChange](err)
		switch {
		case refused == nil:
			return start{}, err
		case is(err, zk.ErrNodeExists): // since an earlier request
			run = nil
		case refused.index > 0 && is(err, zk.ErrNoNode):
			if err := h.b.makeNode(ctx, h.s, h.runs); err != nil {
				return start{}, err
			}
		case is(err, zk.ErrBadVersion): // we did not receive an answer, or somebody has revoked the lock already
			if err := h.reread(ctx); err != nil {
				return start{}, err
			}
		default:
			return start{}, err
		}
	}
}

// warnAboutTimeout says once that the server has not granted the TTL.
func (w *waiter) warnAboutTimeout() {
	if w.timeout == w.req.TTL.Truncate(time.Millisecond) {
		return
	}
	w.b.warned.Do(func() {
		w.b.opts.Warn(fmt.Sprintf("%s grants a session timeout of %v instead of the TTL of %v, so a crashed holder keeps its lock for %v",
			w.b.opts.address(), w.timeout, w.req.TTL, w.timeout))
	})
}

// detach replaces our ephemeral nodes, which the queue admits, by persistent ones with the same position.
func (w *waiter) detach(ctx context.Context, own entry) (backend.Hold, error) {
	h := w.newDetachedHold(own, w.req.TTL)
	sent := w.b.clock()
	now, err := w.read(ctx, own)
	if err != nil {
		return nil, err
	}
	h.fence = now.fence()
	if own.detached { // by an earlier request without an answer
		h.lease, err = h.extend(ctx, sent)
	} else {
		h.entry = own.asDetached()
		h.lease = backend.NewLease(sent, h.ttl, h.ttl)
		data := entryData{Token: w.req.Token, Owner: w.req.Owner, TTL: h.ttl.Milliseconds(), Fence: h.fence}
		_, err = w.multi(ctx, w.detachment(own, anyVersion, data)...)
	}
	if err != nil {
		return nil, err
	}
	w.leaveAfter(nil, w.use, w.req.Token)
	return h, nil
}
