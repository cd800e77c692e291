package schedule

import (
	"cmp"
	"log/slog"
	"slices"

	"github.com/dlock/dlock/internal/debuglog"
)

// logDue logs why the job runs although the record has these starts.
func (j *Job) logDue(starts []start) {
	if !debuglog.IsOn() {
		return
	}
	r := j.request
	attrs := []slog.Attr{debuglog.Lock(j.recordRef.name), slog.String("schedule", cmp.Or(r.Cron, r.Period)), slog.Bool("retry_failed", r.retryFailed)}
	if !r.From.IsZero() {
		attrs = append(attrs, slog.Time("period_began", r.From))
	}
	if i := slices.IndexFunc(starts, func(s start) bool { return !r.ofOtherJob(s) }); i >= 0 {
		attrs = append(attrs, slog.Time("last_start", starts[i].Started), slog.Bool("last_succeeded", starts[i].succeeded()))
	}
	debuglog.Event("job is due, because no run counts for this period", attrs...)
}
