// Package retry decides when to give up on a request to a lock service, and when to send another.
//
// Slow is not down, so its timeouts measure silence: every answer restarts them. A service reports its requests with Sent
// and Request.Answered. From these, the package also learns how long the server at each address takes.
package retry

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/debuglog"
)

// Do calls attempt until it succeeds, another call can't help, p gives up, or ctx ends. It returns the most useful error,
// which is only backend.Unchanged if that holds for all attempts.
func Do(ctx context.Context, p Policy, attempt func(context.Context) error) error {
	failures := backend.Failures{Tell: p.OnFailure}
	pauses := Pauses()
	unchanged := true
	var downSince time.Time // zero before the first failure
	for wait := p.Timeout; ; {
		t := newTimer(ctx, p.shorten(ctx, wait, downSince), timeout)
		err := attempt(t)
		t.stop()
		p.logAttempt(ctx, t, err)
		if !backend.Retryable(err) {
			failures.End()
			return err
		}
		unchanged = unchanged && backend.Unchanged(err)
		err = Explain(t, failures.Add(err))
		if !unchanged {
			err = mayHaveChanged(err)
		}

		timedOut := t.hasExpired()
		if timedOut {
			wait = p.grow(wait)
		}
		if downSince.IsZero() {
			downSince = t.began.Add(t.answering())
		} else if !timedOut {
			charge(ctx, t.answering()) // a server that keeps answering with errors doesn't work
		}
		if p.wasLast(downSince, t.began, timedOut) {
			return err
		}
		pause := pauses.Next()
		if Sleep(ctx, pause-rand.N(pause/4)) != nil || p.isOver(downSince) {
			return err
		}
	}
}

func (p Policy) logAttempt(ctx context.Context, t *timer, err error) {
	if !debuglog.IsOn() {
		return
	}
	event := "attempt"
	if err != nil && ctx.Err() != nil {
		event = "attempt cut short" // so the server may not be to blame
	}
	debuglog.Event(event, slog.String("request", p.request), debuglog.Lock(p.lock), debuglog.Server(LastServer(t)),
		slog.Duration("timeout", t.length), debuglog.Took(t.began), debuglog.Err(Explain(t, err)))
}

func mayHaveChanged(err error) error {
	if !backend.Unchanged(err) {
		return err
	}
	return &backend.ServiceError{Msg: err.Error(), Kind: backend.ErrUnavailable, Err: err}
}

// Sleep waits for d, or returns the cause for which ctx has ended.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
