package schedule

import (
	"slices"
	"time"

	"github.com/dlock/dlock/internal/calendar"
)

// A line may be edited several times before its job next starts, and each edit reaches the hosts at different times. Computed
// afresh, a line's time can't tell a new line from one that was there when that time passed. So an edit gets its time when a
// check first stores it, and keeps it: a time counts if a check has seen it coming, whatever other hosts have stored since.

// timeOf returns the time at which a line expects the job, or false for the time after its last start.
func (rec record) timeOf(j storedJob, line Line, now time.Time) (due time.Time, isMoved bool) {
	last, stored := j.latest(), j.awaited
	due, isMoved = rec.laterTime(j, line, now)
	if stored.Cron == "" || (isMoved && due.After(now)) {
		return due, isMoved
	}
	cron, _ := line.Period.Expression()
	if listed, found := stored.Edits.timeOf(cron); found {
		return listed.In(last.To.Location()), listed.After(last.To)
	}
	isFurtherEdit := stored.Edits.canFollow(cron) && now.After(last.To) && !calendar.SameExpression(last.Cron, cron)
	if !isFurtherEdit {
		return due, isMoved
	}
	if _, next := line.Period.Window(now); next.Before(stored.Due) {
		return next, true
	}
	_, replacesLast := line.Period.Replacing(last.Cron, last.To, last.Asked)
	next, replacesStored := line.Period.ReplacingEach(stored.Cron, stored.Due, last.Asked)
	if replacesLast && replacesStored && !rec.mayBeSecondLine(j, line, now) {
		return next, true
	}
	return stored.Due, true
}

// storedEdits has the expressions that checks have stored since a job's last start, in that order, with their times.
type storedEdits [4]storedEdit

type storedEdit struct {
	ID  uint16 `json:"id,omitempty"` // see expressionID
	Due millis `json:"due,omitempty"`
}

// place returns the index of an expression, or else the first free one, or -1.
func (edits storedEdits) place(cron string) int {
	id := expressionID(cron)
	return slices.IndexFunc(edits[:], func(e storedEdit) bool { return e.ID == id || e.Due == 0 })
}

func (edits storedEdits) timeOf(cron string) (due time.Time, found bool) {
	if i := edits.place(cron); i >= 0 && edits[i].Due != 0 {
		return edits[i].Due.time(), true
	}
	return due, false
}

// canFollow reports whether the list has earlier edits, and room for this one. Otherwise the line would look new at each check.
func (edits storedEdits) canFollow(cron string) bool { return edits.place(cron) > 0 }

func (edits storedEdits) with(cron string, due time.Time) storedEdits {
	if i := edits.place(cron); i >= 0 {
		edits[i] = storedEdit{expressionID(cron), millisOf(due)}
	}
	return edits
}
