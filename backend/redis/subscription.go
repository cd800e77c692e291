package redis

import (
	"context"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/contend"
)

// subscription receives the messages for one waiter, until the first error.
type subscription struct {
	messages chan message
	close    context.CancelFunc
	begun    bool // Wait has received its first message
}

// message is what a waiter hears: ask for the lock after askAfter. The subscription has ended if err is set.
type message struct {
	askAfter time.Duration
	err      error
}

// testMessage is sent by take_busy.lua to see whether it reaches the waiter.
const testMessage = "test"

// subscribe subscribes to a channel. The first message is empty, since the server may have sent something before
// the subscription began.
func (b *Backend) subscribe(channel string) *subscription {
	ctx, cancel := context.WithCancel(context.Background())
	s := &subscription{messages: make(chan message), close: cancel}
	if b.opts.Master != "" {
		for _, addr := range b.opts.Addrs {
			go b.watchSentinel(ctx, addr, s)
		}
	}
	go b.receive(ctx, channel, s)
	return s
}

// send sends a value, unless ctx ends first.
func send[T any](ctx context.Context, to chan<- T, value T) {
	select {
	case to <- value:
	case <-ctx.Done():
	}
}

func (b *Backend) receive(ctx context.Context, channel string, s *subscription) {
	sub := b.client().Subscribe(ctx, channel)
	defer sub.Close()
	defer context.AfterFunc(ctx, func() { sub.Close() })() // ends Receive, which does not watch ctx
	for ctx.Err() == nil {
		received, err := sub.Receive(ctx)
		switch m := received.(type) {
		case *redis.Message:
			if m.Payload != testMessage {
				send(ctx, s.messages, parseMessage(m.Payload))
			}
		case *redis.Subscription:
			send(ctx, s.messages, message{})
		}
		if err != nil && ctx.Err() == nil {
			send(ctx, s.messages, message{err: b.translate(err)})
			return
		}
	}
}

// parseMessage reads the message of a script: "granted", or the number of milliseconds after which to ask.
func parseMessage(s string) message {
	ms, _ := strconv.ParseInt(s, 10, 64)
	return message{askAfter: max(0, backend.Millis(ms))}
}

// errMoved ends subscriptions to an old master, which may hang instead of closing its connections.
var errMoved = &backend.ServiceError{Msg: "the sentinels have chosen another master", Kind: backend.ErrUnavailable}

// watchSentinel ends the subscription when a sentinel reports a new master.
func (b *Backend) watchSentinel(ctx context.Context, addr string, s *subscription) {
	c := b.conn.Load().opts.sentinel(addr)
	defer c.Close()
	sub := c.Subscribe(ctx, "+switch-master")
	defer sub.Close()
	defer context.AfterFunc(ctx, func() { sub.Close() })()
	for ctx.Err() == nil {
		received, err := sub.Receive(ctx)
		if _, ok := received.(*redis.Message); ok { // of any group: subscribing again is cheap
			send(ctx, s.messages, message{err: errMoved})
		}
		if err != nil {
			_ = contend.Sleep(ctx, time.Second)
		}
	}
}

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
		a.subscription = a.b.subscribe(a.keys.channel(a.req.Token))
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
		case m := <-a.subscription.messages:
			a.subscription.begun = true
			switch {
			case m.err != nil:
				a.unsubscribe()
				return m.err
			case m.askAfter == 0:
				return nil
			}
			timer.Reset(min(m.askAfter+clockMargin, time.Until(beat)))
		}
	}
}

// busy reads a reply that others hold the lock.
func (a *acquisition) busy(r reply) *backend.BusyError {
	busy := &backend.BusyError{Ahead: int(r.number(2)), Holders: r.holders(4)}
	a.askAfter = a.heartbeat()
	if busy.Ahead == 0 {
		a.askAfter = min(a.askAfter, r.ms(3)+clockMargin)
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
