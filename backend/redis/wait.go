package redis

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/dlock/dlock/backend"
)

// testMessage is sent by take_busy.lua to see whether it reaches the waiter.
const testMessage = "test"

// parseMessage reads the message of a script, and returns after which time the waiter must ask for the lock. The message is
// "granted", or a number of milliseconds.
func parseMessage(s string) time.Duration { return max(0, backend.Millis(integer(s))) }

// maxStay limits how long the server keeps a waiter in the queue that sends no requests.
const maxStay = 30 * time.Second

// clockMargin is added to the end of a lease, since our clock may run a little faster than that of the server.
const clockMargin = 2 * time.Millisecond

// Wait returns when the server has granted the lock to this waiter, when a new subscription begins, and when it
// is time to ask again: before the server would remove the waiter from the queue, or, for the first waiter, when
// the present lease ends.
func (a *acquisition) Wait(ctx context.Context) error {
	a.stay = a.longestStay()
	if a.subscription == nil {
		a.subscription = a.b.conn.Load().listeners.subscribe(a.keys.channel(a.req.Token))
		a.subscribed = false
		a.askAfter = a.heartbeat() // Wait returns earlier, since each subscription begins with an empty message
	}
	timer := time.NewTimer(a.askAfter)
	defer timer.Stop()
	beat := time.Now().Add(a.heartbeat()) // later, the server would remove this waiter, however many messages come
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer.C:
			return nil
		case <-a.subscription.life.Done():
			err := context.Cause(a.subscription.life)
			a.unsubscribe()
			return err
		case message := <-a.subscription.messages:
			a.subscribed = true
			askAfter := parseMessage(message)
			if askAfter == 0 {
				return nil
			}
			timer.Reset(min(askAfter+clockMargin, time.Until(beat)))
		}
	}
}

// wasUnreached returns the result of a try that found no subscription of this waiter.
func (a *acquisition) wasUnreached() error {
	s := a.subscription
	if s != nil && (!a.subscribed || s.life.Err() != nil) { // its connection is slow, or Wait will replace it
		return &backend.BusyError{}
	}
	a.unreached++
	if a.unreached >= maxUnreached {
		return unreachedError(a.b.opts.Namespace)
	}
	if s != nil {
		s.abandon()
	}
	a.unsubscribe() // Wait subscribes again
	return &backend.BusyError{}
}

// busy reads a reply that others hold the lock.
func (a *acquisition) busy(r takeResult) *backend.BusyError {
	busy := &backend.BusyError{Ahead: r.ahead, Holders: holdersOf(r.leases, r.now)}
	a.askAfter = a.heartbeat()
	if busy.Ahead == 0 {
		a.askAfter = min(a.askAfter, r.askAfter+clockMargin)
	}
	return busy
}

func (a *acquisition) longestStay() time.Duration { return min(a.req.TTL, maxStay) }

// heartbeat returns when to renew the position in the queue. Many waiters should not do it at the same time.
func (a *acquisition) heartbeat() time.Duration {
	stay := a.longestStay()
	return stay/2 - rand.N(stay/20)
}

func (a *acquisition) unsubscribe() {
	if a.subscription != nil {
		a.subscription.close()
		a.subscription = nil
	}
}
