// Package sqlcommon has what PostgreSQL and MySQL share: the rules for how many connections they use, and when a new one.
package sqlcommon

import (
	"context"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/retry"
)

const (
	holderRequests = 8 // renewals and releases at the same time
	otherRequests  = 4

	// HangsAfter is the silence after which a request counts as hanging, unless its server is known to be slow. The server may
	// be gone, so the request makes room for another one.
	HangsAfter = time.Second

	hangingRequests = 4 // of each kind that go on beside the others
)

// Limiter limits the requests that run at the same time, and so the connections of a process. Requests start in the order
// of their arrival.
type Limiter struct {
	queue   queue
	running chan struct{}
	hanging chan struct{}
	cancels bool // a request that hangs is cancelled if too many others hang
}

// ForHolders returns the limiter for renewals and releases. It starts new requests however many hang, since only a new
// connection finds a new primary.
func ForHolders(address string) *Limiter {
	return &Limiter{queue{address: address}, make(chan struct{}, holderRequests), make(chan struct{}, hangingRequests), true}
}

// ForOthers returns the limiter for all other requests.
func ForOthers(address string) *Limiter {
	return &Limiter{queue{address: address}, make(chan struct{}, otherRequests), make(chan struct{}, hangingRequests), false}
}

// admittedKey marks the context of a request that a Limiter has started.
type admittedKey struct{ by *Limiter }

// Do calls request when its turn has come. Further calls from within request share that turn, so that an operation with
// several statements waits only once. A nil Limiter has no limit.
func (l *Limiter) Do(ctx context.Context, request func(context.Context) error) error {
	if l == nil || ctx.Value(admittedKey{l}) != nil {
		return request(ctx)
	}
	if err := l.awaitTurn(ctx); err != nil {
		return err
	}
	ctx, end := l.watch(context.WithValue(ctx, admittedKey{l}, true))
	defer end()
	err := request(ctx)
	if !backend.Retryable(err) {
		l.queue.reportMove()
	}
	return err
}

// awaitTurn takes a place among the running requests.
func (l *Limiter) awaitTurn(ctx context.Context) error {
	select {
	case l.running <- struct{}{}:
		return nil
	default:
	}
	leave := l.queue.join(ctx)
	defer leave()
	select {
	case l.running <- struct{}{}:
		return nil
	case <-ctx.Done():
		err := backend.NetworkError(l.queue.address, ctx.Err())
		err.Unchanged = true
		return err
	}
}

// watch returns the context of a running request, which gives up its place if it hangs, or else when end is called.
func (l *Limiter) watch(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var mu sync.Mutex
	place := l.running
	ctx, stop := retry.AfterSilence(ctx, HangsAfter, func() {
		mu.Lock()
		defer mu.Unlock()
		if place == nil {
			return
		}
		select {
		case l.hanging <- struct{}{}:
			<-l.running
			place = l.hanging
		default:
			if l.cancels {
				cancel()
			}
		}
	})
	return ctx, func() {
		stop()
		cancel()
		mu.Lock()
		defer mu.Unlock()
		<-place
		place = nil
	}
}
