package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/dlock/dlock/internal/calendar"
)

// Failure is a period that has had no successful run.
type Failure struct {
	At        time.Time // when it failed, on the clock of the service
	Unstarted bool      // it had no run at all, because dlock could not start the command
}

// lastFailure returns the job's newest failed period that the record still shows, or nil. ended are the starts that are not running.
func (j storedJob) lastFailure(ended []start) *Failure {
	events := j.historyWith(ended)
	runs := slices.DeleteFunc(slices.Clone(events), func(e event) bool { return e.Kind != Ran })

	failed := failedBefore(ended).after(ended[0])[0]
	// A start only stores the failures of the last hour, which leaves out the previous run of a rarer job.
	if len(runs) > 1 && runs[1].isFailedRun() && !ended[0].periodContains(runs[1].At.time()) {
		failed = max(failed, runs[1].At+millis(runs[1].Took))
	}
	if unstarted := lastUnstarted(events); unstarted > failed {
		return &Failure{At: unstarted.time(), Unstarted: true}
	}
	if failed == 0 {
		return nil
	}
	return &Failure{At: afterCrash(runs, failed).time()}
}

// periodContains reports whether an earlier run was a try for the same period as s.
func (s start) periodContains(started time.Time) bool {
	if s.To.IsZero() {
		return s.Started.Sub(started) < dueAfter(s.Length)
	}
	return !started.Add(calendar.Early).Before(s.From)
}

// afterCrash moves the time of a crash from the run's own start to the next one, since nothing records when it happened.
// Without an older run, the history may have dropped that next start, and a later one would make the failure look new.
func afterCrash(runs []event, failed millis) millis {
	i := slices.IndexFunc(runs, func(run event) bool { return run.At == failed && !run.Ended })
	if i < 1 || i == len(runs)-1 {
		return failed
	}
	return runs[i-1].At
}

// lastUnstarted returns when a command could not be started in a period that got no run either, or 0. Of several
// such periods within an hour, the first one counts.
func lastUnstarted(events []event) millis {
	var nextRun millis
	for _, e := range events {
		ranInPeriod := nextRun != 0 && nextRun.time().Add(calendar.Early).Before(e.Until.time())
		switch {
		case e.Kind == Ran:
			nextRun = e.At
		case e.isFailedStart() && !ranInPeriod:
			return cmp.Or(e.Warned, e.At)
		}
	}
	return 0
}

// unstartedWithinHour returns the job's lastUnstarted if it is that recent, or 0. Each failed start stores the result, since the
// history soon drops the first one.
func (j storedJob) unstartedWithinHour(now time.Time) millis {
	if at := lastUnstarted(j.historyWith(j.starts)); now.Sub(at.time()) < failuresShown {
		return at
	}
	return 0
}

// historyWith returns the history and these starts, the newest first.
func (j storedJob) historyWith(starts []start) []event {
	events := slices.Clone(j.history)
	for _, s := range starts {
		events = append(events, s.event())
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(b.At, a.At) })
	return events
}
