package schedule

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/contend"
)

const (
	// claimDelay is how long a refused start waits for a holder to record its own start.
	claimDelay = 4 * time.Second
	// newHolder is the age up to which a holder may still be about to do that.
	newHolder = 15 * time.Second

	// A job with short periods warns of its first refused periods, and then once per warningPause.
	firstWarnings = 3
	warningPause  = 54 * time.Minute // an hour, less the delay of cron
)

// Refusal says what a busy lock means for the period of a job.
type Refusal struct {
	Started *Skip // the run of this period, or nil if it has none
	Warn    bool  // the period may have no run, and no other start has said so
}

// Refuse looks at the period of a job that did not get its locks because of these holders. If the period has no run, it
// stores the refused start. After an error, the result still says whether to warn.
func (j *Job) Refuse(ctx context.Context, holders []backend.Holder) (Refusal, error) {
	patient := len(holders) == 0 || slices.ContainsFunc(holders, mayClaim)
	began, id := time.Now(), rand.Text()[:4]
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		final := !patient || time.Since(began) >= claimDelay
		var refusal Refusal
		err := j.update(ctx, j.limit, func(rec *record, r request) (err error) {
			refusal = Refusal{}
			if refusal.Started, err = r.runOfPeriod(rec.Starts); final && refusal.Started == nil && err == nil {
				refusal.Warn = rec.noteRefusal(r, id)
			}
			return err
		})
		if err != nil {
			return Refusal{Warn: true}, err
		}
		if final || refusal.Started != nil {
			return refusal, nil
		}
		if err := contend.Sleep(ctx, pause); err != nil {
			return Refusal{Warn: true}, err
		}
	}
}

// mayClaim reports whether a holder may be the same job on another host, which has not recorded its start yet.
func mayClaim(h backend.Holder) bool {
	return h.Owner.Kind == backend.Run && !h.Owner.Watched && h.Mode.Kind == backend.Exclusive && h.Held < newHolder
}

// runOfPeriod returns the start that has used up the period of r, or that will do so if it succeeds.
func (r request) runOfPeriod(starts []start) (*Skip, error) {
	_, usedBy, err := decide(starts, nil, r)
	if usedBy == nil && r.retryFailed {
		r.retryFailed = false
		if _, usedBy, err = decide(starts, nil, r); usedBy != nil && usedBy.Result != nil {
			usedBy = nil
		}
	}
	if usedBy == nil {
		return nil, err
	}
	return r.skip(*usedBy), nil
}

// noteRefusal stores the first refused start of a period, and reports whether r has to warn.
func (rec *record) noteRefusal(r request, id string) (warn bool) {
	asked, until := r.Asked, r.To
	if until.IsZero() {
		asked, until = r.Started, r.due()
	}
	e := event{
		Kind: Refused, Period: r.Period, At: millisOf(r.Started), Host: briefHost(r.Host),
		ID: id, Until: millisOf(until),
	}
	rec.expire(r.Started)
	last, found := rec.newest(Refused, r.Length)
	if found && asked.Before(last.Until.time()) {
		return last.ID == e.ID && last.Warned == 0 // the answer to an earlier try was lost
	}
	if found && r.Started.Sub(last.At.time()) < warningPause {
		e.Before = last.Before + 1
	}
	warned := last.Warned
	if warned == 0 {
		warned = last.At
	}
	if e.Before >= firstWarnings && r.Started.Sub(warned.time()) < warningPause {
		e.Warned = warned
	}
	rec.add(e)
	return e.Warned == 0
}
