package queue

import (
	"cmp"
	"slices"

	"github.com/dlock/dlock/backend/rules/record"
)

// StoredRun is a run that a service stores in an entry of its own. The entry stays after a crash. The last run
// is the newest one whose holder no longer has the lock. Later holders delete the older ones.
type StoredRun struct {
	ID      string // of its holder's entry in the queue
	Run     record.Run
	Created uint64 // number of the change that took the lock; unlike times, it never goes back
}

// SortRuns puts the oldest run first.
func SortRuns(runs []StoredRun) {
	slices.SortFunc(runs, func(a, b StoredRun) int { return cmp.Compare(a.Created, b.Created) })
}

// LastRun returns the newest of sorted runs, or nil.
func LastRun(runs []StoredRun) (last *record.Run) {
	for _, r := range runs {
		last = r.Run.After(last)
	}
	return last
}

// OutdatedRuns returns the runs that LastRun does not need: all but the newest one, and the newest one that knows a
// success. The runs must be sorted, and so is the result.
func OutdatedRuns(runs []StoredRun) (old []StoredRun) {
	success := false
	for i, r := range slices.Backward(runs) {
		knows := r.Run.Status(r.Run.Start).SinceSuccess() > 0
		if i < len(runs)-1 && (success || !knows) {
			old = append(old, r)
		}
		success = success || knows
	}
	return old
}
