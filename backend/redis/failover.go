package redis

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// errFailover means that an answer came from a master that the sentinels are replacing, or have replaced.
var errFailover = errors.New("the sentinels are replacing the master")

// confirmed runs a request, and then asks the sentinels whether its server is still the master. In a planned failover,
// the old master accepts writes for several seconds after the promotion, and the new one never sees them. If the answer
// does not count, confirmed returns it with an error. Without any sentinel, the answer counts: no failover can happen.
func (b *Backend) confirmed(ctx context.Context, request func() (reply, error)) (reply, error) {
	conn := b.conn.Load()
	s := conn.dialer.sentinels
	if s == nil {
		return request()
	}
	before, began := s.current(), time.Now()
	r, err := request()
	if r == nil {
		return nil, err
	}
	promoting, waitErr := s.arePromoting(ctx, time.Since(began))
	if waitErr != nil {
		return nil, b.noAnswer(waitErr)
	}
	moved := s.current().switches != before.switches || b.conn.Load() != conn
	if moved {
		conn.listeners.endAll(errMoved)
	}
	if moved || promoting {
		err = &backend.ServiceError{Msg: b.opts.address() + ": " + errFailover.Error(), Kind: backend.ErrUnavailable, Err: errFailover}
	}
	return r, err
}

// arePromoting reports whether the sentinels are replacing the master. It waits for them for their usual time, on top of the
// time that the request took.
func (s *sentinels) arePromoting(ctx context.Context, took time.Duration) (bool, error) {
	p, promising := s.start()
	if !promising {
		return false, nil
	}
	wait := retry.ShortTimeout
	for _, addr := range s.opts.Addrs {
		wait = retry.Timeout(addr, wait)
	}
	wait += took
	retry.Allow(ctx, 2*wait)
	_, end := s.exchanges.begin(ctx, s.opts.Addrs[0])
	defer end()
	select {
	case <-p.done:
		return p.promoting(), nil
	case <-time.After(wait):
		return false, nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

// server names the server that answers requests.
func (b *Backend) server() string {
	if s := b.conn.Load().dialer.sentinels; s != nil {
		return b.opts.address() + " (master " + s.current().addr + ")"
	}
	return b.opts.address()
}

// errMoved ends subscriptions to an old master, which may hang instead of closing its connections.
var errMoved = &backend.ServiceError{Msg: "the master may have changed", Kind: backend.ErrUnavailable}

// watchSentinel calls moved when a sentinel reports a new master. It closes c.
func watchSentinel(ctx context.Context, c *redis.Client, moved func()) {
	defer c.Close()
	sub := c.Subscribe(ctx, "+switch-master")
	defer sub.Close()
	defer context.AfterFunc(ctx, func() { sub.Close() })() // ends Receive, which does not watch ctx
	for ctx.Err() == nil {
		received, err := sub.Receive(ctx)
		if _, ok := received.(*redis.Message); ok { // of any group: subscribing again is cheap
			moved()
		}
		if err != nil {
			_ = retry.Sleep(ctx, time.Second)
		}
	}
}
