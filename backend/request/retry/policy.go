package retry

import (
	"cmp"
	"context"
	"time"
)

// How long an attempt waits for an answer. Package patience says how long an outage all attempts together outlast.
const (
	// ShortTimeout is for releasing and for the record beside a lock, whose connection is usually open.
	ShortTimeout = 2 * time.Second
	// LockTimeout is for the request for a lock.
	LockTimeout = 3 * time.Second
	// LongTimeout is for reading, for requests with a token, and for withdrawing. These often have to connect first.
	LongTimeout = 5 * time.Second
	// maxTimeout is where the doubling stops, since the service may return at any time.
	maxTimeout = 24 * time.Second
	// QuerySilence is how long a query waits for a service that doesn't answer at all, since it may only be slow.
	QuerySilence = time.Minute

	firstPause = 50 * time.Millisecond // between two attempts; it doubles
	lastPause  = time.Second

	// LastChance is for the end of an attempt that hangs, a pause, and the first attempt after an outage.
	LastChance = ShortTimeout + lastPause + ShortTimeout
)

// Policy says how Do repeats a request. Unless it says otherwise, Do goes on until the context ends.
type Policy struct {
	// Timeout is how long the first attempt waits for each answer. It grows whenever an attempt has used it up.
	Timeout time.Duration
	// OnFailure is called with the most useful error after each failure, and with nil once the service works again. It may be nil.
	OnFailure func(error)

	request, lock string // for the debug log; may be empty

	maxTimeout time.Duration
	growth     time.Duration // the factor, if it isn't 2
	spareLast  bool          // leave time for one more attempt before the context ends

	patience    time.Duration // no attempt begins after the service has failed for this long
	outage      time.Duration // the last attempt is the first one that begins after the service has failed for this long
	errorOutage time.Duration // the same, but only an error ends the attempts, and silence doesn't
}

var (
	// Release keeps its attempts short, because one that hangs for long would miss the time between two outages.
	Release = Policy{request: "release", Timeout: ShortTimeout, maxTimeout: LongTimeout, spareLast: true}
	// Record is for the record beside a lock, and for single renewals.
	Record = Policy{Timeout: ShortTimeout, maxTimeout: maxTimeout, spareLast: true}
	// Withdraw begins with a longer attempt, because the request before it has often taken its connection with it.
	Withdraw = Policy{request: "withdraw", Timeout: LongTimeout, maxTimeout: maxTimeout, spareLast: true}
)

// Lock is for the request for a lock. connect is backend.Request.Connect.
func Lock(connect time.Duration) Policy {
	return Policy{Timeout: max(LockTimeout, connect), maxTimeout: maxTimeout}
}

// Named returns a policy whose attempts appear in the debug log as this request for this lock.
func (p Policy) Named(request, lock string) Policy {
	p.request, p.lock = request, lock
	return p
}

// For returns a policy that begins no attempt once the service has failed for d.
func (p Policy) For(d time.Duration) Policy {
	p.patience = d
	return p
}

// Outlasting returns a policy that makes one more attempt after an outage of this length. As in Release, the attempts stay short.
func (p Policy) Outlasting(outage time.Duration) Policy {
	p.outage = outage
	p.maxTimeout = LongTimeout
	return p
}

// Query is for inspect, forget and the requests with a token. It gives up once the service has answered with errors for
// outage. connect is the additional time that a new connection may need.
func Query(outage, connect time.Duration) Policy {
	return Policy{request: "query", Timeout: LongTimeout + connect, maxTimeout: maxTimeout, spareLast: true, errorOutage: outage}
}

// ForList returns the policy of a Query for many locks, whose answer may take long without any fault. So its second attempt
// gets all of QuerySilence.
func (p Policy) ForList() Policy {
	p.Timeout += LongTimeout
	p.maxTimeout = QuerySilence
	p.growth = QuerySilence / (2 * LongTimeout)
	return p
}

// QueryBudget returns the budget for all attempts of a Query.
func (p Policy) QueryBudget() time.Duration {
	silence := max(QuerySilence, p.Timeout)
	if p.growth != 0 {
		silence = p.Timeout + QuerySilence
	}
	return max(silence, Outlast(p.errorOutage))
}

// QueryLimit returns how long a Query lasts if its attempts keep timing out, or else keep getting errors.
func (p Policy) QueryLimit(timedOut bool) time.Duration {
	if timedOut {
		return p.QueryBudget()
	}
	return p.errorOutage
}

// grow returns the timeout after an attempt has used up d.
func (p Policy) grow(d time.Duration) time.Duration {
	return max(d, min(cmp.Or(p.growth, 2)*d, p.maxTimeout))
}

// shorten returns the timeout of the next attempt. One that begins during an outage may never be answered, so it must end
// in time for another.
func (p Policy) shorten(ctx context.Context, d time.Duration, downSince time.Time) time.Duration {
	switch {
	case p.spareLast:
		return BeforeLastAttempt(ctx, d)
	case p.outage > 0 && !downSince.IsZero():
		return min(d, max(p.outage-time.Since(downSince), p.Timeout))
	}
	return d
}

// wasLast reports whether no attempt follows the failed one that began at this time.
func (p Policy) wasLast(downSince, began time.Time, timedOut bool) bool {
	if p.errorOutage > 0 {
		return !timedOut && time.Since(downSince) >= p.errorOutage
	}
	return p.outage > 0 && began.Sub(downSince) >= p.outage
}

// isOver reports whether it's too late to begin another attempt.
func (p Policy) isOver(downSince time.Time) bool {
	return p.patience > 0 && time.Since(downSince) >= p.patience
}

// Outlast returns the budget with which Do outlasts an outage of this length, or 0 for 0.
func Outlast(outage time.Duration) time.Duration {
	if outage <= 0 {
		return 0
	}
	return outage + LastChance
}

// BeforeLastAttempt shortens a timeout, so that another attempt can follow before ctx ends.
func BeforeLastAttempt(ctx context.Context, d time.Duration) time.Duration {
	if deadline, ok := Deadline(ctx); ok {
		if left := time.Until(deadline) - LastChance; left > 0 {
			return min(d, max(left, ShortTimeout))
		}
	}
	return d
}
