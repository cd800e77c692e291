// Package patience says how long dlock keeps trying while the lock service does not work. docs/reference/outages.md has the same
// rules as a table.
//
// Each function returns the length of the outage to outlast. configured is the outage that the user has named, or 0. It can
// only lengthen a result.
package patience

import (
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/retry"
)

const (
	// usual is the outage that a job with the default TTL survives.
	usual = 15 * time.Second
	// longestUnasked is the longest delay of a start or an exit if the user has named no limit. contend.Acquire gives a wait
	// without a limit the same time.
	longestUnasked = time.Minute

	// Reading is for inspect and forget. It ignores the configured outage, since a person waits for the answer.
	Reading = 8 * time.Second
	// AfterSignal is the time for recording and releasing together, once dlock was asked to end. A host that shuts down
	// waits for dlock, and may have lost its network already.
	AfterSignal = 10 * time.Second
)

// Starting is for the request that takes a lock. It applies however short the wait is. gap is the shortest time between two
// runs of a periodic job, for which a late start is better than none. Other runs pass 0.
func Starting(configured, gap time.Duration) time.Duration {
	return max(configured, min(gap/5, longestUnasked))
}

// PastWait returns how long a wait may go on after its end, while the service does not work. Otherwise a short --wait would
// be less patient than --no-wait. req has the outage of Starting, login is Limits.Login, and left is the rest of the wait.
func PastWait(req backend.Request, login, left time.Duration) time.Duration {
	if req.Outage > 0 {
		return login + contend.Overtime(req)
	}
	if first := login + max(retry.LockTimeout, req.Connect); left < first {
		return first
	}
	return 0
}

// Asking returns how long a start keeps asking a service that hasn't worked yet for a lock. req has the outage of Starting,
// and a wait of 0 has no limit.
func Asking(req backend.Request, wait time.Duration) time.Duration {
	if wait == 0 && !req.NoWait {
		wait = longestUnasked
	}
	return max(req.Outage, wait)
}

// Looking is for the other requests of a start, such as the search of --reentrant for an outer run. They are at least as
// patient as the wait for the lock. req has the outage of Starting, and a wait of 0 has no limit.
func Looking(req backend.Request, wait time.Duration) time.Duration {
	return max(Finishing(req.Outage), min(Asking(req, wait), backend.MaxTTL))
}

// Finishing is for all that a job depends on once its lock is taken: recording, releasing, and requests with a token. It is
// also for inspect --check, which must not report an outage that the jobs survive.
func Finishing(configured time.Duration) time.Duration { return max(configured, usual) }

// FinishingJob is Finishing for a job that has run under this lease. With a long TTL, it would have survived more. A TTL
// of hours must still not keep the caller of dlock waiting for hours.
func FinishingJob(configured time.Duration, lease backend.Lease, grace time.Duration) time.Duration {
	if !lease.Ends() {
		return Finishing(configured)
	}
	return max(Finishing(configured), min(lease.Paced(configured).Survives(grace), longestUnasked))
}
