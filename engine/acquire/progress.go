package acquire

import (
	"context"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/renew/held"
)

// longestSilence is the longest time between two reports of a wait.
const longestSilence = time.Minute

// Progress receives what a person should know about one lock. Its functions may be nil.
type Progress struct {
	Waiting  func(backend.Wait)         // called once, if the lock is busy
	Acquired func(waited time.Duration) // called if the lock was busy before

	// Outage is called each minute while the service does not work. last is nil if it has not answered at all. limit is how
	// long the whole request may take, or 0 if it may go on indefinitely.
	Outage func(last error, limit time.Duration)

	// StillWaiting is called from time to time during the wait, for the first time after FirstReport. Each call
	// costs a request. With 0 it is never called.
	StillWaiting func(w backend.Wait, waited time.Duration)
	FirstReport  time.Duration

	Keep held.Options // for the time after the grant
}

// ProgressOf returns the Progress of a lock, with all functions set.
func (o Options) ProgressOf(name string) Progress {
	var p Progress
	if o.Progress != nil {
		p = o.Progress(name)
	}
	p.Keep.Name = name
	if p.Waiting == nil {
		p.Waiting = func(backend.Wait) {}
	}
	if p.Acquired == nil {
		p.Acquired = func(time.Duration) {}
	}
	if p.Outage == nil {
		p.Outage = func(error, time.Duration) {}
	}
	return p
}

// Follow reports a wait outside the queue of the service: first at once, and then the results of look until ctx ends.
func (p Progress) Follow(ctx context.Context, first backend.Wait, look func(context.Context) backend.Wait) {
	p.Waiting(first)
	go p.report(ctx, func(ctx context.Context) (backend.Wait, error) { return look(ctx), nil })
}

// report calls StillWaiting from time to time until ctx ends. The pauses start with FirstReport and double up to
// longestSilence. It skips errors, since the request for the lock reports them.
func (p Progress) report(ctx context.Context, look func(context.Context) (backend.Wait, error)) {
	if p.FirstReport == 0 {
		return
	}
	began := time.Now()
	pauses := retry.NewBackoff(p.FirstReport, longestSilence)
	for retry.Sleep(ctx, pauses.Next()) == nil {
		if wait, err := look(ctx); err == nil && ctx.Err() == nil {
			p.StillWaiting(wait, time.Since(began))
		}
	}
}

// outageDelay is how long the lock service may fail before a waiting user reads why.
const outageDelay = 5 * time.Second

// outage tells a waiting user that the lock service does not work, and what it answered last.
type outage struct {
	say func(last error)

	mu    sync.Mutex
	timer *time.Timer // runs while the service does not work; nil otherwise
	last  error       // nil if the service has not answered at all
	since time.Time   // of the first request that has not worked; zero while the service works
}

// watchSilence returns the context for the first request. Unlike a slow answer, no answer at all is reported.
func (o *outage) watchSilence(ctx context.Context) (_ context.Context, stop func()) {
	o.since = time.Now()
	return retry.AfterSilence(ctx, outageDelay, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if !o.since.IsZero() {
			o.begin()
		}
	})
}

// failed notes an error of the service.
func (o *outage) failed(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.last = err
	if o.since.IsZero() {
		o.since = time.Now()
	}
	o.begin()
}

// begin schedules the report. The caller holds o.mu.
func (o *outage) begin() {
	if o.timer == nil {
		o.timer = time.AfterFunc(outageDelay-time.Since(o.since), o.tell)
	}
}

// note is a backend.Request.Failed.
func (o *outage) note(err error) {
	if err == nil {
		o.end()
	} else {
		o.failed(err)
	}
}

// end notes that the service works.
func (o *outage) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.since = time.Time{}
	if o.timer != nil {
		o.timer.Stop()
		o.timer = nil
	}
}

// isShorterThan reports whether the service does not work, but has failed for less than d.
func (o *outage) isShorterThan(d time.Duration) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.since.IsZero() && time.Since(o.since) < d
}

func (o *outage) tell() {
	o.mu.Lock()
	last, over := o.last, o.timer == nil
	if !over {
		o.timer.Reset(longestSilence)
	}
	o.mu.Unlock()
	if !over {
		o.say(last)
	}
}
