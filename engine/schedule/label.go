package schedule

import (
	"time"

	"github.com/dlock/dlock/internal/calendar"
)

// label marks the entries of one job in the stored record. It is a period, since all releases tell jobs apart by its length.
// So when a job with --cron gets another schedule, all that it has left in the record must get the new label.
type label struct {
	period string
	length time.Duration
}

func labelOf(period string) label { return label{period, calendar.LengthOf(period)} }

func (s start) label() label { return label{s.Period, s.Length} }

func (e event) label() label { return labelOf(e.Period) }

func (rec record) hasStarts(l label) bool { return len(rec.labelled(l).starts) > 0 }

// mostOtherJobs limits the starts that the record keeps of second jobs with --cron, so that they never fill it.
const mostOtherJobs = 2

// takeOver gives the label of r to the earlier starts and events. It leaves out those that keep a second job from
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
	rec.takeOverEvents(r.label())
	rec.Awaited = awaited{}
}

// takeOverEvents gives a label to the events of all jobs without a start.
func (rec *record) takeOverEvents(l label) {
	for i, e := range rec.History {
		if !rec.hasStarts(e.label()) {
			rec.History[i].Period = l.period
		}
	}
	if failure := &rec.Dropped.Failure; failure.At != 0 && !rec.hasStarts(failure.label()) {
		failure.Period = l.period
	}
}

// takeOverTries gives the label of r to the tries of its command with a period that has never had a run.
func (rec *record) takeOverTries(r request) {
	for i, e := range rec.History {
		if e.Command == r.Command && !rec.hasStarts(e.label()) {
			rec.History[i].Period = r.Period
		}
	}
}
