package consul

import (
	"context"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// Consul tests the lock-delay when a transaction arrives, but its conditions only when it commits. If the holder's session
// ends in between, "lock the key if it is missing" passes both tests while that holder's command is still running.
//
// So a request must know that the last holder is gone before it sends a take, and the take must fail if there has been
// another holder since. If the lock's key exists, its index ensures that. A missing key has no index, so:
//
//   - A waiter relies on its entry, which keeps later requests out.
//   - A newcomer relies on the index of the waiting key, which any other request changes or deletes on its way to the lock.
//     If that happens, the newcomer becomes a waiter, since a distant host could lose the same race again and again.

// markFree creates the waiting key of a free lock, and returns it. It returns nil if that key or the lock's key exists.
func (a *acquisition) markFree(ctx context.Context) (*api.KVPair, error) {
	r, err := a.b.txn(ctx, checkMissing(a.keys.lock()), create(a.keys.waiting(), a.req.Token))
	return r.last(a.keys.waiting()), err
}

// removeMark returns operations that delete the waiting key, and fail if anyone has come since it was read.
func removeMark(mark *api.KVPair) []*api.KVTxnOp {
	return []*api.KVTxnOp{checkUnchanged(mark), remove(mark.Key)}
}

// startAndMark is start and markFree in one round trip. If only the latter fails, the result is nil.
func (a *acquisition) startAndMark(ctx context.Context) (*api.KVPair, error) {
	markCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !a.b.marked.Swap(true) { // most processes take one lock, and an agent limits the connections from a host
		markCtx = withoutKeepAlive(markCtx)
	}
	marks := make(chan *api.KVPair, 1)
	go func() {
		mark, _ := a.markFree(markCtx) // without a mark, the request joins the queue
		marks <- mark
	}()
	err := a.start(ctx)
	if backend.Retryable(err) { // the next try can use the key
		return nil, err
	}
	a.mark = <-marks
	if err != nil {
		a.unmark(ctx)
		return nil, err
	}
	return a.mark, nil
}

// unmark deletes the waiting key if this request created it and nobody has come since.
func (a *acquisition) unmark(ctx context.Context) {
	if a.mark != nil && a.created == 0 { // joining the queue overwrites the mark
		a.b.removeUnchanged(ctx, a.mark)
	}
}

// removeUnchanged deletes the waiting key or the yield key, unless it has changed. It tries only once, because a later
// start removes the key anyway.
func (b *Backend) removeUnchanged(ctx context.Context, mark *api.KVPair) {
	ctx, cancel := retry.WithTimeout(ctx, retry.ShortTimeout)
	defer cancel()
	_, _ = b.txn(ctx, removeMark(mark)...)
}

// stillFree returns the operations with which this request may lock the missing key without reading the lock, or nil.
// mark is the result of markFree.
func (a *acquisition) stillFree(mark *api.KVPair) []*api.KVTxnOp {
	switch {
	case mark != nil:
		return removeMark(mark)
	case a.obstacle != nil && a.obstacle.holderLeft:
		return []*api.KVTxnOp{checkMissing(a.obstacle.keys[0].Key), checkExists(a.keys.entry(a.id()))} // else both may have vanished
	}
	return nil
}
