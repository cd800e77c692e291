package alarm

import (
	"slices"

	"github.com/dlock/dlock/cmd/internal/show/status"
)

// failsLongRun reports whether a run that was reported as too long has failed. People are waiting to hear how it ends, so
// that is news even if the job had failed before. Like any other kind, it is sent only once until the job recovers.
func (f fault) failsLongRun(delivered status.Kind) bool {
	awaited := delivered&status.TooLong != 0 && delivered&status.FailedLong == 0
	isFailure := func(found status.Finding) bool { return found.Kind&status.AnyFailure != 0 && found.LatestFailed }
	failed := f.kinds()&status.TooLong == 0 && slices.ContainsFunc(f.findings, isFailure)
	return awaited && failed
}

// seesLongRun reports whether the run that was reported as too long is still going. Some services have no clock, so a host
// whose own is behind may not find the run too long yet. That is no recovery.
func (s sight) seesLongRun(e entry) bool {
	return e.Kinds&status.TooLong != 0 && s.RunningFor[e.Lock] > s.now.since(e.Since)
}
