package schedule

import (
	"slices"
	"time"
)

// With --cron, one name is one job, whatever schedules it has had. The record and earlier releases tell jobs apart by the
// length of their period. So a start with --cron gives its length to all that the job has left in the record.

// mostOtherJobs limits the starts that the record keeps of second jobs with --cron, so that they never fill it.
const mostOtherJobs = 2

// ofOtherJob reports whether s has another schedule and another command than r. Such jobs only share the lock.
func (r request) ofOtherJob(s start) bool {
	switch {
	case s.untracked() || s.Command == r.Command:
		return false
	case s.Cron != "" && r.Cron != "":
		return !sameExpression(s.Cron, r.Cron)
	}
	return s.Length != r.Length
}

// ofSameJob reports whether s is known to be a start of r's job.
func (r request) ofSameJob(s start) bool { return !s.untracked() && !r.ofOtherJob(s) }

// inOtherZone reports whether s has the expression of r, but windows that cut through those of r.
func (r request) inOtherZone(s start) bool {
	overlaps := r.From.Before(s.To) && s.From.Before(r.To)
	same := s.From.Equal(r.From) && s.To.Equal(r.To)
	return r.Cron != "" && sameExpression(s.Cron, r.Cron) && overlaps && !same
}

// startAfter returns the start that r stores. A retry from another time zone keeps the window of the failed run, since its
// own could cover the next scheduled time.
func (r request) startAfter(starts []start) start {
	own := r.start
	if i := slices.IndexFunc(starts, r.inOtherZone); i >= 0 && r.Asked.Add(early).Before(starts[i].To) {
		own.From, own.To = starts[i].From, starts[i].To
	}
	return own
}

// reschedule gives the expression of a skipped start to the job's newest start, and reports whether it was new.
func (rec *record) reschedule(r request) bool {
	i := slices.IndexFunc(rec.Starts, r.ofSameJob)
	if r.Cron == "" || i < 0 {
		return false
	}
	s := &rec.Starts[i]
	if !r.contains(s.Asked) || sameExpression(s.Cron, r.Cron) {
		return false
	}
	s.Cron, s.Late = r.Cron, r.Late
	s.From, s.To = r.From, r.To
	rec.takeOver(r)
	return true
}

// contains reports whether a start at t would belong to the same scheduled time as r.
func (r request) contains(t time.Time) bool {
	t = t.Add(early)
	return !t.Before(r.From) && t.Before(r.To)
}

// takeOver gives the length of r to the earlier starts and events. It leaves out those that keep a second job from
// running twice.
func (rec *record) takeOver(r request) {
	others := 0
	for i := range rec.Starts {
		switch s := &rec.Starts[i]; {
		case s.untracked(), s.Length == r.Length:
		case r.ofOtherJob(*s) && s.Cron == "":
		case r.ofOtherJob(*s) && r.Asked.Before(s.To) && others < mostOtherJobs:
			others++
		default:
			s.Period, s.Length = r.Period, r.Length
			if s.To.After(r.To) { // --once-per would skip until then
				s.To = r.To
			}
		}
	}
	rec.takeOverEvents(r)
	rec.Awaited = awaited{}
}

func (rec *record) takeOverEvents(r request) {
	for i, e := range rec.History {
		if len(rec.startsOf(lengthOf(e.Period))) == 0 {
			rec.History[i].Period = r.Period
		}
	}
}

// awaited is a schedule that no start has stored yet, since each was refused or could not start its command.
type awaited struct {
	Cron   string        `json:"cron"`
	Length time.Duration `json:"length"` // of the job to which it belongs
	Due    time.Time     `json:"due"`
	Asked  time.Time     `json:"asked"` // of the first such start, on the clock of the service
	Late   time.Duration `json:"late"`
}

// filed returns r with the period under which the record knows its job.
func (rec record) filed(r request) request {
	if i := slices.IndexFunc(rec.Starts, r.ofSameJob); r.Cron != "" && i >= 0 {
		r.Period, r.Length = rec.Starts[i].Period, rec.Starts[i].Length
	}
	return r
}

// await stores the schedule of a filed start that was due and did not run, unless the record has it.
func (rec *record) await(r request) {
	if r.Cron == "" {
		return
	}
	rec.takeOverEvents(r)
	if !sameExpression(rec.expected(r.Length).cron, r.Cron) {
		rec.Awaited = awaited{Cron: r.Cron, Length: r.Length, Due: r.From, Asked: r.Started.Add(-r.waited), Late: r.Late}
	}
}
