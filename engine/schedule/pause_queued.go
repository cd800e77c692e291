package schedule

import (
	"context"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
)

// No reader passes a waiting writer, so a pause already keeps jobs out of a shared lock while it waits for the last ones to end.

// HasReaders reports whether a pause that waits for these holders keeps other jobs out.
func HasReaders(holders []backend.Holder) bool {
	return slices.ContainsFunc(holders, func(h backend.Holder) bool { return h.Mode.Kind == backend.Shared })
}

// QueuedPause returns the first pause that is waiting for a lock.
func QueuedPause(s backend.Status) (by backend.Owner, found bool) {
	for _, w := range s.Waiters {
		if IsPause(w.Owner) {
			return w.Owner, true
		}
	}
	return backend.Owner{}, false
}

// AnnounceWait stores that a pause of this length begins to wait for readers. It excuses the starts that it keeps out for no longer
// than that, so a reader that hangs can't hide all other jobs for good.
func AnnounceWait(ctx context.Context, b backend.Backend, name string, length time.Duration) error {
	return changeByHand(ctx, b, name, func(rec *record, now time.Time) (bool, error) {
		rec.Pausing = millisOf(now.Add(length)) // even if that is sooner, since an earlier wait may be over
		return true, nil
	})
}

// queuedPauseOf returns the pause that waits for the named lock and excuses starts for a while yet, or nil. It never excuses a job whose
// own run holds one of the two locks, since that run may be the one that hangs. After an error, the start is an ordinary refusal.
func (j *Job) queuedPauseOf(ctx context.Context, name string, own record, excusesFor time.Duration) (pause *Pause) {
	locks, _ := j.inspect(ctx, slices.Compact([]string{j.recordRef.name, name})...)
	for _, lock := range locks {
		if len(own.Starts) > 0 && slices.ContainsFunc(lock.Holders, own.Starts[0].isRunOf) {
			return nil
		}
		if by, found := QueuedPause(lock); found && lock.Name == name {
			pause = &Pause{Holder: backend.Holder{Owner: by}, EndsIn: excusesFor}
		}
	}
	return pause
}
