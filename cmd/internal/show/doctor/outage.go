package doctor

import (
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/internal/text"
)

// checkOutage says how long an outage of the service a job survives, and compares that with Limits.Outage. The service may
// have granted a shorter lease than ttl.
func checkOutage(limits backend.Limits, ttl time.Duration, granted backend.Lease) backend.Check {
	const check = "outage"
	wanted := limits.Outage
	promised := limits.Survives(ttl, engine.DefaultGrace)
	survived := min(promised, granted.Paced(wanted).Survives(engine.DefaultGrace))
	found := "jobs survive an outage of up to " + text.Exact(survived) + " with a TTL of " + text.Exact(ttl)
	needed := limits.TTLFor(wanted, engine.DefaultGrace)
	switch {
	case limits.NoDeadline:
		return backend.Good(check, "jobs have no lease that could end")
	case limits.EndsWithConnection && wanted == 0:
		return backend.Good(check, "a job is stopped when its connection ends, so it survives no failover")
	case limits.EndsWithConnection:
		return backend.Problem(check, backend.Warn, "remove mode=pessimistic or advisory= from the URL, unless SQL programs rely on it to share these locks",
			"a job is stopped when its connection ends, so it does not survive an outage of %s", text.Exact(wanted))
	case wanted == 0:
		return backend.Good(check, "%s. If a failover takes longer, read docs/failover.md, and then add its time to the URL, as in outage=2m", found)
	case survived >= wanted:
		return backend.Good(check, "%s", found)
	case ttl < needed:
		return backend.Problem(check, backend.Warn, "use --ttl "+text.Exact(needed)+", or raise $DLOCK_TTL to that",
			"the TTL is too short for an outage of %s: %s", text.Exact(wanted), found)
	}
	return backend.Problem(check, backend.Warn, "lower outage=, or raise the limit on all of the service's servers if it allows that: see docs/reference/outages.md#what-a-job-survives",
		"the service does not grant a lease long enough for an outage of %s: %s", text.Exact(wanted), found)
}
