package queued

import (
	"time"

	"github.com/dlock/dlock/backend/rules/queue"
	"github.com/dlock/dlock/backend/rules/record"
)

// clockMargin is how far the clocks of two servers may differ in ordinary use.
const clockMargin = 5 * time.Second

// InFuture reports whether a run was stored by a clock that has been set back since. It accepts nil.
func InFuture(run *record.Run, now record.Time) bool {
	return run != nil && run.Start > now.Add(clockMargin)
}

// RepairRuns corrects the runs that are in the future, and returns those that the caller must store again.
func RepairRuns(runs []queue.StoredRun, now record.Time) (repaired []queue.StoredRun) {
	for i := range runs {
		if InFuture(&runs[i].Run, now) {
			runs[i].Run.Start = now
			repaired = append(repaired, runs[i])
		}
	}
	return repaired
}

// EndedID returns the ID for the run of a holder that stays in the queue after its command. Under the holder's own ID, the
// run would not count as ended.
func EndedID(holder string) string { return holder + ".ended" }
