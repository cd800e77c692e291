package schedule

import (
	"context"
	"slices"
	"time"

	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/backend/request/retry"
)

// Unstarted stores that dlock could not start the command of a periodic job, and exits with this code. The period stays
// unused. Unstarted needs no lock. If the name is in doubt, it stores nothing unless the lock has a job already.
func (j *Job) Unstarted(ctx context.Context, exitCode int, nameInDoubt bool) error {
	if err := j.reach(ctx); err != nil {
		return err
	}
	return j.update(ctx, j.limit, func(rec *record, r request) error {
		if nameInDoubt && len(rec.group()) == 0 {
			return nil
		}
		rec.noteUnused(r, rec.unstarted(r, exitCode))
		return nil
	})
}

// reach waits briefly until the record can be read. A person who has mistyped the command should not wait long for a service
// that doesn't work.
func (j *Job) reach(ctx context.Context) error {
	budget := max(patience.Reading, retry.Outlast(j.outage))
	return j.recordRef.update(ctx, budget, func(*record, time.Time) (bool, error) { return false, nil })
}

// Undo gives the period back, since the command did not start and dlock exits with this code. Call it also after an error
// of Claim. Other hosts may have skipped the job because of a start that has settled, so that one is stored as unstarted.
func (j *Job) Undo(ctx context.Context, exitCode int) error {
	if j == nil || !j.claimed {
		return nil
	}
	noted := false
	withdraw := func(rec *record, r request) error {
		rec.Starts = slices.DeleteFunc(rec.Starts, j.isOwn)
		noted = r.Started.Sub(j.started) >= settled
		if noted {
			rec.noteUnused(r, rec.unstarted(r, exitCode))
		}
		return nil
	}
	if err := j.update(ctx, j.limit, withdraw); err != nil || noted {
		return err
	}
	j.claimed = false
	return j.update(ctx, j.limit, withdraw) // the start may have settled while the write was on its way
}

func (rec record) unstarted(r request, exitCode int) event {
	e := rec.notRun(r, Unstarted)
	e.ExitCode = exitCode
	return e
}

// noteUnused stores why r has left its period unused. The check reports that unless the period has a run.
func (rec *record) noteUnused(r request, e event) {
	usedBy, _ := r.runOfPeriod(rec.Starts) // with a wrong clock, the period counts as having no run
	rec.expire(r.Started)
	if usedBy != nil {
		e.Until = 0
	} else {
		rec.await(r)
	}
	rec.History = slices.DeleteFunc(rec.History, e.ofSamePeriod)
	if e.isFailedStart() {
		e.Warned = rec.labelled(r.label()).unstartedWithinHour(r.Started)
	}
	rec.add(e)
}
