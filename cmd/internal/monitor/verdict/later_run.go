package verdict

import (
	"cmp"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/calendar"
	"github.com/dlock/dlock/internal/secret"
	"github.com/dlock/dlock/internal/text"
)

// laterRun returns the lock's last run if it has succeeded since the job failed or was due, or else nil. Such a run had no schedule.
// It ends no alarm, since it may have been any command, such as a reader or a dry run.
func laterRun(s backend.Status, job schedule.Health) *backend.LastRun {
	run := s.Last
	if run == nil || !run.Succeeded() || job.Running || len(status.PeriodicJobs(s)) > 1 {
		return nil
	}
	if job.Last != nil && run.Ago >= job.Last.Ago {
		return nil
	}
	owedFor := -job.In
	switch {
	case job.Skipped != nil && job.Cron != "" && job.In > 0:
		owedFor = job.Skipped.Ago
	case job.Failed() && !job.Overdue:
		owedFor = cmp.Or(job.Unstarted, job.Ended).Ago
	}
	if run.Ago < owedFor {
		return run
	}
	return nil
}

// laterRunHints are lines of Finding.Log.
func laterRunHints(s backend.Status, job schedule.Health, run backend.LastRun, suggest Suggester) []string {
	silence := suggest("silence --for "+text.Exact(untilNextRunEnds(job, run, s.Period.Now)), s.Name)
	return []string{"  if that run has done the work: " + silence, "  if it hasn't: " + rerunCommand(s.Name)}
}

// untilNextRunEnds returns how long an alarm is likely to last, if the job's next run succeeds and takes as long as run.
func untilNextRunEnds(job schedule.Health, run backend.LastRun, now time.Time) time.Duration {
	d := job.Due.Sub(now)
	if p, err := calendar.Cron(job.Cron, job.Due.Location(), 0); err == nil && d <= 0 {
		_, next := p.Window(now)
		d = next.Sub(now)
	} else if d <= 0 {
		d = calendar.LengthOf(job.Period)
	}
	if job.Overdue {
		d += time.Hour // a gap is reported for so long after the next start
	}
	d += run.Result.Took + time.Minute
	unit := time.Minute
	if d > 6*time.Hour {
		unit = time.Hour
	}
	return min(d.Truncate(unit)+unit, backend.MaxTTL)
}

func rerunCommand(name string) string {
	if strings.HasPrefix(name, "-") {
		return "dlock rerun -- " + text.ShellQuote(secret.HideInName(name))
	}
	return "dlock rerun " + text.ShellQuote(secret.HideInName(name))
}
