package schedule

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
)

// A run without a schedule has no start in the record. If it succeeds but can't write its log, it leaves a note there instead.
// That note only counts until the lock has a later run, so other runs needn't read the record to remove it.

// lostLog is such a note.
type lostLog struct {
	At   millis    `json:"t"` // the end of the run, on the clock of the service
	Took int64     `json:"d"` // in milliseconds
	Log  storedLog `json:"log"`
}

// noteLostLog only sends a request if the log is lost. dlock has already warned of that, so an error adds nothing.
func (j *Job) noteLostLog(ctx context.Context, ran *backend.Result) {
	if ran.ExitCode != 0 || j.log.Unopened == "" {
		return
	}
	_ = j.recordRef.update(ctx, j.limit, func(rec *record, now time.Time) (bool, error) {
		rec.LostLog = lostLog{millisOf(now), ran.Took.Milliseconds(), j.log}
		return true, nil
	})
}

// LostLog returns the log that the lock's last run could not write, if that run has succeeded without a schedule. Otherwise it returns nil.
func LostLog(s backend.Status) *Log {
	if !mayHave(s.Period, "lost_log") || s.Last == nil || !s.Last.Succeeded() {
		return nil
	}
	note := seenIn(s.Period).LostLog
	startsAfterNote := s.Period.Now.Add(-s.Last.Ago).Sub(note.At.time())
	tookAsLong := (s.Last.Result.Took - backend.Millis(note.Took)).Abs() <= time.Millisecond // some services' clocks can't tell quick runs apart
	if startsAfterNote > clockNoise || !tookAsLong {
		return nil
	}
	return note.Log.log()
}
