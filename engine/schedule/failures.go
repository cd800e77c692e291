package schedule

import (
	"slices"
	"time"
)

// failuresShown is how long a failed period counts, so that an hourly check sees a job that fails now and then.
const failuresShown = time.Hour

// failures are the times at which the last two failed periods of a job have ended, the newest first. 0 means none.
type failures [2]millis

// recent returns the failures that still count. Those in the future date from before a clock was set back.
func (f failures) recent(now time.Time) (kept failures) {
	copy(kept[:], slices.DeleteFunc(f[:], func(at millis) bool {
		age := now.Sub(at.time())
		return age < -clockNoise || age >= failuresShown
	}))
	return kept
}

// after adds the period of a start that has ended, unless it has succeeded.
func (f failures) after(s start) failures {
	if s.succeeded() {
		return f
	}
	ended := s.Started
	if s.Result != nil {
		ended = ended.Add(s.Result.Took)
	}
	return failures{millisOf(ended), f[0]}
}

// failedBefore returns the failed periods before that of the first start. Each start stores this result, since the record
// soon drops the older ones. A period counts by its last try.
func failedBefore(starts []start) failures {
	s := starts[0]
	if s.Failed != (failures{}) || len(starts) == 1 {
		return s.Failed
	}
	before := failedBefore(starts[1:])
	if isRetry := (request{start: s}).usedUpBy(starts[1]); isRetry {
		return before
	}
	return before.after(starts[1])
}

// recentFailures returns the time since each failed period that still counts. ended are the starts that are not running.
func recentFailures(ended []start, now time.Time) (ago []time.Duration) {
	for _, at := range failedBefore(ended).after(ended[0]).recent(now) {
		if at != 0 {
			ago = append(ago, max(0, now.Sub(at.time())))
		}
	}
	return ago
}
