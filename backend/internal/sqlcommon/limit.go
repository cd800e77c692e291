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
	address string
	running chan struct{}
	hanging chan struct{}
	cancels bool // a request that hangs is cancelled if too many others hang
}

// ForHolders returns the limiter for renewals and releases. It starts new requests however many hang, since only a new
// connection finds a new primary.
func ForHolders(address string) *Limiter {
	return &Limiter{address, make(chan struct{}, holderRequests), make(chan struct{}, hangingRequests), true}
}

// ForOthers returns the limiter for all other requests.
func ForOthers(address string) *Limiter {
	return &Limiter{address, make(chan struct{}, otherRequests), make(chan struct{}, hangingRequests), false}
}

// Start waits until a request may start, and returns its context. Call end when the request no longer needs its connection.
func (l *Limiter) Start(ctx context.Context) (_ context.Context, end func(), _ error) {
	select {
	case l.running <- struct{}{}:
	case <-ctx.Done():
		err := backend.NetworkError(l.address, ctx.Err())
		err.Unchanged = true
		return nil, nil, err
	}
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
	}, nil
}
