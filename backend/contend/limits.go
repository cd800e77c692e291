package contend

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
)

// Time limits for all services.
const (
	tryLimit      = 3 * time.Second  // for one Try, since another one follows
	lastTryLimit  = 24 * time.Second // the same after several that were too slow
	shortTryLimit = 5 * time.Second  // the same for a release, and within an outage that the user has named
	firstLimit    = time.Second      // minimum for the first Try, even if the deadline of ctx is earlier
	outageLimit   = time.Minute      // give up if the service has never worked for this long
	noWaitLimit   = time.Second      // the same with Request.NoWait
	releaseLimit  = 2 * time.Second  // for one try to release
	recently      = time.Second      // a service that answered within this time counts as working

	firstPause = 50 * time.Millisecond // between two tries while the service does not work; it doubles
	lastPause  = time.Second

	// lastChance is for the end of a try that hangs, a pause, and the first try after an outage.
	lastChance = releaseLimit + lastPause + releaseLimit
)

// Outlast returns the time limit with which Retry and Release outlast an outage of this length, or 0 for 0.
func Outlast(outage time.Duration) time.Duration {
	if outage <= 0 {
		return 0
	}
	return outage + lastChance
}

// BeforeLastTry shortens the limit of a try, so that another can follow before the deadline of ctx. A try that began
// during an outage may never be answered.
func BeforeLastTry(ctx context.Context, limit time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		if left := time.Until(deadline) - lastChance; left > 0 {
			return min(limit, max(left, releaseLimit))
		}
	}
	return limit
}

// patience says when to give up a service that does not work. The zero value never does.
type patience struct {
	until    time.Time
	promised bool // the user has named the outage, so one try must begin after it
}

// firstPatience returns the patience until the first answer.
func firstPatience(ctx context.Context, req backend.Request) patience {
	limit := noWaitLimit
	if !req.NoWait {
		if _, limited := ctx.Deadline(); limited {
			return patience{}
		}
		limit = outageLimit
	}
	return patience{until: time.Now().Add(max(limit, req.Outage)), promised: req.Outage > 0}
}

// over reports whether the failed try that began at this time was the last one.
func (p patience) over(began time.Time) bool {
	if p.promised {
		return !began.Before(p.until)
	}
	return !p.until.IsZero() && !time.Now().Before(p.until)
}

// cut shortens the limit of a try within a named outage, but not below least. A long try would miss the return of the
// service, and the next outage would then count as the same one.
func (p patience) cut(limit, least time.Duration) time.Duration {
	if !p.promised {
		return limit
	}
	return min(limit, max(min(time.Until(p.until), shortTryLimit), least))
}

// timedDriver remembers the time limit of the next Try. The limit doubles when a Try has used it up, since a connection
// that always takes longer would never succeed.
type timedDriver struct {
	Driver
	limit time.Duration
	usual time.Duration // the limit while the service answers in time

	mayHaveWritten bool      // not every Try was refused outright
	downSince      time.Time // zero if the service worked at the last Try
}

// try calls Try with a limit, which is d.limit or shorter.
func (d *timedDriver) try(ctx context.Context, limit time.Duration) (backend.Hold, error) {
	began := time.Now()
	end := began.Add(limit)
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	hold, err := d.Try(ctx)
	d.mayHaveWritten = d.mayHaveWritten || !backend.Unchanged(err)
	if !backend.Retryable(err) {
		d.downSince = time.Time{}
	} else if d.downSince.IsZero() {
		d.downSince = began
	}
	if !time.Now().Before(end) {
		d.limit = max(d.limit, min(2*d.limit, lastTryLimit))
	} else if !backend.Retryable(err) {
		d.limit = d.usual
	}
	return hold, err
}

// Overtime returns how much longer than usual Acquire may need for its first answer, because of req.Outage and
// req.Connect.
func Overtime(req backend.Request) time.Duration {
	if req.Outage == 0 {
		return req.Connect
	}
	return Outlast(req.Outage) + 2*req.Connect // for the last try in the outage, and for the one after it
}
