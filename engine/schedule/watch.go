package schedule

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/debuglog"
)

// Most starts of a fleet skip their job, and find that out here without writing. A read can only justify a skip: whenever
// it fails or leaves a doubt, the start asks for the lock.

const watchPause = settled / 4

// view is the record as a start has read it. The zero value shows no run.
type view struct {
	stored backend.PeriodRecord
	rec    record
	r      request
	run    *start // see runOfPeriod
}

// glance reads the record with one short try, because the request for the lock is the one that waits out an outage.
func (j *Job) glance(ctx context.Context) view {
	ctx, cancel := retry.WithTimeout(ctx, retry.ShortTimeout)
	defer cancel()
	r := j.request // an abandoned try must not read it while a grant changes it
	began := time.Now()
	v, err := retry.Await(ctx, 0, func() (view, error) {
		stored, rec, err := j.recordRef.load(ctx)
		if err != nil {
			return view{}, err
		}
		r.Started = stored.Now.Round(0).UTC()
		r.waited = j.waited()
		run, err := r.runOfPeriod(rec.Starts)
		return view{stored, rec, r, run}, err
	})
	debuglog.Event("looked for this period's run", debuglog.Lock(j.recordRef.name), slog.Bool("found", v.run != nil), debuglog.Took(began), debuglog.Err(err))
	return v
}

func (v view) hasEnded() bool { return v.run != nil && v.run.Result != nil }

// isStarting reports whether the run of the period is so new that it may still be taken back.
func (v view) isStarting() bool {
	return v.run != nil && v.run.Result == nil && v.r.Started.Sub(v.run.Started) < settled
}

// skip returns the result of Claim for a run that has ended, unless Claim would store something.
func (v view) skip() *Skip {
	if !v.hasEnded() {
		return nil
	}
	before := v.rec.snapshot()
	v.rec.Starts, _, _ = decide(v.rec.Starts, nil, v.r) // glance has seen that it succeeds
	if skip := v.rec.skip(v.r, *v.run); v.rec.sameJobs(before) {
		return skip
	}
	return nil
}

// SkipWithoutLock returns the successful run of this period, or nil if the start has to ask for the lock.
//
// With watch, it gives a run that has only just started a moment to end, successfully or not. If the start asked at once,
// a short job could end meanwhile, and the start would take the lock only to skip.
func (j *Job) SkipWithoutLock(ctx context.Context, watch bool) *Skip {
	v := j.glance(ctx)
	if v.hasEnded() && !v.run.succeeded() {
		return nil
	}
	for began := time.Now(); watch && v.isStarting(); v = j.glance(ctx) {
		if time.Since(began) >= settled || retry.Sleep(ctx, watchPause) != nil {
			return nil
		}
	}
	skip := v.skip()
	if skip != nil {
		j.recordRef.keep(ctx, v.stored, v.rec)
	}
	return skip
}

// WatchWinner follows the record for at most limit, after another process has just taken the lock. It reports whether that
// process runs the job for this period. If not, the caller must join the queue, or the period could lose its run.
func (j *Job) WatchWinner(ctx context.Context, limit time.Duration) bool {
	began := time.Now()
	appeared := false
	for pause := watchPause; retry.Sleep(ctx, pause) == nil; {
		v := j.glance(ctx)
		switch {
		case v.run != nil && v.r.hasRun(v.rec.Starts):
			return true
		case v.isStarting():
			appeared = true
		case v.run != nil && j.isAlive(ctx, v): // with --retry-failed, this start takes over after an early failure or crash
			appeared = true
			pause = min(settled, limit-time.Since(began))
		case appeared || time.Since(began) >= settled:
			return false
		}
		if time.Since(began) >= limit {
			return true
		}
	}
	return false
}

// isAlive reports whether the run of v holds the lock, or did until a moment ago. The record alone does not show a crash.
func (j *Job) isAlive(ctx context.Context, v view) bool {
	ctx, cancel := retry.WithTimeout(ctx, retry.ShortTimeout)
	defer cancel()
	running, err := j.runningStart(ctx, v.rec, v.r, nil)
	return running != nil || errors.Is(err, errConflict)
}
