package schedule

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

func (p *pausedJob) owed(now time.Time) *Owed {
	text, _ := p.rec.encode()
	s := backend.Status{Name: "j", Period: &backend.PeriodRecord{Text: text, Now: now}}
	jobs, _ := Jobs(s)
	return OwedBy(s, jobs[0], Pauses{})
}

func TestWhichRunIsOwed(t *testing.T) {
	midnight := time.Date(2027, 1, 5, 0, 0, 0, 0, time.UTC)
	fails := func(p *pausedJob, now time.Time) {
		p.runs(now)
		p.rec.Starts[0].Result.ExitCode = 1
	}
	stops := func(*pausedJob, time.Time) {}
	for _, c := range []struct {
		cron     string
		gap      time.Duration
		second   func(*pausedJob, time.Time) // what happens at midnight, one gap after a success
		lookAt   time.Duration
		want     Reason // empty if nobody has to repeat a run
		forLater time.Duration
	}{
		{"@daily", day, (*pausedJob).runs, time.Hour, "", 0},
		{"@daily", day, stops, 5 * time.Minute, "", 0},
		{"@daily", day, stops, time.Hour, OwedMissed, 0},
		{"@daily", day, stops, 3*day + time.Hour, OwedMissed, 3 * day},
		{"@daily", day, fails, day - time.Minute, OwedFailed, 0},
		{"@daily", day, (*pausedJob).skips, time.Hour, OwedSkipped, 0},
		{"@hourly", time.Hour, (*pausedJob).skips, 30 * time.Minute, OwedSkipped, 0},
		{"*/30 * * * *", 30 * time.Minute, (*pausedJob).skips, time.Minute, "", 0},
		{"*/30 * * * *", 30 * time.Minute, fails, time.Minute, "", 0},
		{"*/30 * * * *", 30 * time.Minute, stops, day + time.Minute, OwedMissed, day},
	} {
		period, _ := calendar.Cron(c.cron, time.UTC, 10*time.Minute)
		p := &pausedJob{t: t, period: period}
		p.runs(midnight.Add(-c.gap))
		c.second(p, midnight)
		o := p.owed(midnight.Add(c.lookAt))
		if o.NeedsRepeat() != (c.want != "") || (c.want != "" && (o.Why != c.want || !o.For.Equal(midnight.Add(c.forLater)))) {
			t.Errorf("%s after %v: got %+v, want %q", c.cron, c.lookAt, o, c.want)
		}
	}
}

func TestRerunEndsTheAlarmButKeepsTheGap(t *testing.T) {
	monday := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)
	period, _ := calendar.Cron("@daily", time.UTC, 10*time.Minute)
	for _, isRerun := range []bool{false, true} {
		p, late := &pausedJob{t: t, period: period}, monday.Add(3*day+time.Hour)
		p.runs(monday)
		r := p.ask(late)
		r.rerun = isRerun
		starts, _, _ := decide(p.rec.Starts, nil, r)
		p.rec.begin(r, starts)
		if h := p.health(late.Add(time.Minute)); h.Missed == isRerun || h.Events[1].Kind != Missed {
			t.Errorf("after a rerun (%t): %+v", isRerun, h)
		}
	}
}

// A job with --once-per catches up at its next start, so its skip only counts once an hour has passed without one.
func TestSkipOfARarelyStartedJobCounts(t *testing.T) {
	first := time.Date(2027, 2, 1, 2, 0, 0, 0, time.UTC)
	for _, gap := range []time.Duration{time.Minute, 29 * time.Minute, 31 * time.Minute, time.Hour} {
		period, _ := calendar.Named("month", time.UTC)
		p, now := &pausedJob{t: t, period: period}, first
		p.runs(first.AddDate(0, -1, 0))
		for ; now.Before(first.Add(5 * time.Hour)); now = now.Add(gap) {
			p.skips(now)
			if o := p.owed(now.Add(gap)); o.Why != OwedSkipped || o.WasSkipped() {
				t.Fatalf("started every %v, at %v: %+v", gap, now, o)
			}
		}
		if o := p.owed(now.Add(Soon)); !o.WasSkipped() {
			t.Errorf("no longer started every %v: %+v", gap, o)
		}
	}
}

// If one pause follows another, the run is held back by the one that the latest start has met.
func TestSkipNamesTheLatestPause(t *testing.T) {
	first := time.Date(2027, 2, 1, 2, 0, 0, 0, time.UTC)
	period, _ := calendar.Named("month", time.UTC)
	p := &pausedJob{t: t, period: period}
	p.runs(first.AddDate(0, -1, 0))
	p.skips(first)
	if err := p.rec.skipPaused(p.ask(first.Add(day)), "next", "db"); err != nil {
		t.Fatal(err)
	}
	if skipped := p.health(first.Add(2 * day)).Skipped; skipped.BusyLock != "db" {
		t.Errorf("got %+v", skipped)
	}
}
