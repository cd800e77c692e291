package schedule

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

var monday = time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)

// jobsAt returns the jobs as dlock inspect sees them at a time.
func (s *service) jobsAt(t *testing.T, now time.Time, holders ...backend.Holder) []Health {
	t.Helper()
	jobs, err := Jobs(backend.Status{Holders: holders, Period: &backend.PeriodRecord{Text: s.Text, Now: now}})
	if err != nil {
		t.Fatal(err)
	}
	return jobs
}

func (s *service) mustRun(t *testing.T, attempts ...attempt) {
	t.Helper()
	for _, a := range attempts {
		if ran, err := s.run(t.Context(), a); !ran || err != nil {
			t.Fatalf("%+v: ran %v, %v", a, ran, err)
		}
	}
}

var reader = []backend.Holder{{Owner: backend.Owner{Kind: backend.Run}, Mode: backend.Mode{Kind: backend.Shared}}}

func (s *service) refuse(t *testing.T, a attempt) Refusal {
	t.Helper()
	r, err := s.job(a).Refuse(t.Context(), "", reader)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestMissed(t *testing.T) {
	const h = time.Hour
	berlin := zone(t, "Europe/Berlin")
	local := func(m time.Month, d, hour int) time.Time { return time.Date(2027, m, d, hour, 0, 0, 0, berlin) }
	for name, c := range map[string]struct {
		period               calendar.Period
		start, still, missed time.Time
	}{
		"day":                {named("day", time.UTC), monday.Add(2 * h), monday.Add(48*h - 1), monday.Add(49 * h)},
		"day of 25 hours":    {named("day", berlin), local(10, 30, 2), local(11, 1, 0).Add(-1), local(11, 1, 0)},
		"before February":    {named("month", berlin), local(1, 1, 2), local(3, 1, 0).Add(-1), local(3, 1, 1)},
		"before a long one":  {named("month", berlin), local(2, 1, 2), local(4, 1, 0).Add(-1), local(4, 1, 2)},
		"aligned":            {calendar.Aligned(5 * time.Minute), monday, monday.Add(10*time.Minute - 1), monday.Add(10 * time.Minute)},
		"a plain duration":   {calendar.Every(10 * h), monday, monday.Add(19*h - 1), monday.Add(19 * h)},
		"the longest period": {calendar.Every(36500 * day), monday, monday.Add(69000 * day), monday.Add(70000 * day)},
	} {
		s := &service{}
		s.mustRun(t, attempt{Options: Options{Period: c.period}, asked: c.start})
		if s.jobsAt(t, c.still)[0].Missed || !s.jobsAt(t, c.missed)[0].Missed {
			t.Errorf("%s: not first missed between %v and %v", name, c.still, c.missed)
		}
	}
}

func TestGapOutlastsTheNextStart(t *testing.T) {
	s, daily := &service{}, Options{Period: named("day", time.UTC)}
	wednesday := monday.Add(2 * day)
	s.mustRun(t, attempt{Options: daily, asked: monday}, attempt{Options: daily, asked: wednesday})
	if !s.jobsAt(t, wednesday.Add(59*time.Minute))[0].Missed || s.jobsAt(t, wednesday.Add(time.Hour))[0].Missed {
		t.Error("Tuesday is not reported for exactly an hour")
	}
}

func TestHealthIsApartFromOtherRuns(t *testing.T) {
	s, daily := &service{}, Options{Period: named("day", time.UTC)}
	s.mustRun(t, attempt{Options: daily, asked: monday})
	for d := 1; d < 20; d++ {
		at := monday.Add(time.Duration(d) * day)
		s.mustRun(t, attempt{Options: daily, asked: at, exit: 3}, attempt{asked: at.Add(time.Hour)})
	}
	job := s.jobsAt(t, monday.Add(19*day+2*time.Hour))[0]
	if !job.Failed() || job.Missed || job.Success.Ago != 19*day+2*time.Hour || job.In != 22*time.Hour {
		t.Errorf("%+v", job)
	}
	for i, e := range job.Events[:6] {
		if e.Ago != time.Duration(i)*day+2*time.Hour || e.Result.ExitCode != 3 {
			t.Errorf("start %d: %+v", i, e)
		}
	}
}

func TestRunningIsNotCrashed(t *testing.T) {
	s := &service{}
	s.mustRun(t, attempt{Options: Options{Period: calendar.Every(day), RetryFailed: true}, asked: monday, crashes: true})
	now := monday.Add(time.Hour)
	if job := s.jobsAt(t, now, backend.Holder{Token: "1"})[0]; !job.Running || job.Failed() || job.In <= 0 {
		t.Errorf("while it holds the lock: %+v", job)
	}
	later := backend.Holder{Token: "2", Owner: backend.Owner{Kind: backend.Run}, Held: time.Minute}
	if job := s.jobsAt(t, now, later)[0]; job.Running || !job.Failed() || job.In > 0 {
		t.Errorf("under another holder, with --retry-failed: %+v", job)
	}
}

func TestChangedPeriodOutdatesTheJob(t *testing.T) {
	s := &service{}
	s.mustRun(t, attempt{Options: Options{Period: calendar.Every(time.Hour)}, asked: monday}, attempt{Options: Options{Period: calendar.Every(day)}, asked: monday.Add(day)})
	if jobs := s.jobsAt(t, monday.Add(day+time.Hour)); len(jobs) != 2 || !jobs[0].Outdated || jobs[1].Period != "1d" || jobs[1].Outdated {
		t.Errorf("%+v", jobs)
	}
}

func TestRunOfOldReleaseGetsItsPeriod(t *testing.T) {
	s, weekly := &service{}, Options{Period: calendar.Every(7 * day)}
	s.mustRun(t, attempt{oldRelease: true, asked: monday})
	for d := range 3 {
		if ran, err := s.run(t.Context(), attempt{Options: weekly, asked: monday.Add(time.Duration(d+1) * day)}); ran || err != nil {
			t.Fatalf("ran %v, %v", ran, err)
		}
	}
	if jobs := s.jobsAt(t, monday); len(jobs) != 1 || jobs[0].In != dueAfter(7*day) || len(jobs[0].Events) != 1 {
		t.Errorf("%+v", jobs)
	}
	s.mustRun(t, attempt{Options: weekly, asked: monday.Add(7 * day)})
}

func TestRefusalsWarnOncePerPeriod(t *testing.T) {
	for name, c := range map[string]struct {
		period calendar.Period
		every  time.Duration
		want   string // of the starts of one host: w warns
	}{
		"daily":              {named("day", time.UTC), 8 * time.Hour, "w..w..w..w..w.."},
		"hourly":             {named("hour", time.UTC), time.Hour, "wwwwww"},
		"a plain duration":   {calendar.Every(day), 12 * time.Hour, "w.w.w.w.w."},
		"every five minutes": {calendar.Aligned(5 * time.Minute), 5 * time.Minute, "www..........w..........w"},
	} {
		s, got := &service{}, ""
		for i := range len(c.want) {
			a := attempt{Options: Options{Period: c.period}, asked: monday.Add(time.Duration(i) * c.every)}
			got += map[bool]string{true: "w", false: "."}[s.refuse(t, a).Warn]
			if s.refuse(t, a).Warn {
				t.Errorf("%s: the second host warns too", name)
			}
		}
		if job := s.jobsAt(t, s.Now)[0]; got != c.want || !job.Missed || job.Last != nil || job.Refused == nil {
			t.Errorf("%s: %s, want %s; %+v", name, got, c.want, job)
		}
		s.mustRun(t, attempt{Options: Options{Period: c.period}, asked: s.Now})
	}
}

func TestFirstRefusalIsNoMissedRun(t *testing.T) {
	s := &service{}
	s.refuse(t, attempt{Options: Options{Period: named("day", time.UTC)}, asked: monday})
	if job := s.jobsAt(t, monday.Add(time.Hour))[0]; job.Missed {
		t.Errorf("missed, although the day is not over: %+v", job)
	}
}

func TestRefusalWithRetryFailed(t *testing.T) {
	a := attempt{Options: Options{Period: named("day", time.UTC), RetryFailed: true}, asked: monday}
	for _, c := range []struct {
		exit             int
		running, started bool
	}{{0, false, true}, {0, true, true}, {1, false, false}} {
		s := &service{}
		s.mustRun(t, attempt{Options: a.Options, asked: monday, exit: c.exit, crashes: c.running})
		if r := s.refuse(t, a); (r.Started != nil) != c.started || r.Warn == c.started || c.started && r.Started.Running != c.running {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}

func TestRefusalWarnsAfterLostAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		s := &service{fails: func() bool { calls++; return calls == 2 }}
		if r := s.refuse(t, attempt{Options: Options{Period: calendar.Every(day)}, asked: monday}); !r.Warn || calls != 2 {
			t.Errorf("%+v after %d calls", r, calls)
		}
	})
}

// TestFullRecord: 0.3.0 cannot trim the notes. So they stay small, and give way to starts and steps.
func TestFullRecord(t *testing.T) {
	s, most := &service{host: strings.Repeat("é", 20) + ".example.org"}, 0
	for jobs := 1; ; jobs++ {
		for i := range 4 * jobs {
			a := attempt{Options: Options{Period: calendar.Aligned(time.Duration(i%jobs+1) * time.Minute), RetryFailed: true}, command: fmt.Sprint(i % jobs), exit: i / jobs % 2}
			a.asked = monday.Add(time.Duration(s.tokens) * time.Hour)
			if ran, err := s.run(t.Context(), a); !ran {
				if jobs <= 10 || most < notesSize-100 {
					t.Errorf("%d jobs: %v; the longest notes had %d bytes", jobs, err, most)
				}
				return
			}
			a.asked = a.asked.Add(30 * time.Minute)
			if !s.refuse(t, a).Warn {
				t.Fatal("no warning")
			}
			rec, _ := decode(s.Text)
			size := len(s.Text) - rec.sizeWithoutNotes()
			most = max(most, size)
			if !json.Valid(s.Text) || len(s.Text) > backend.MaxPeriodSize || size > notesSize ||
				size > 0 && rec.keeping(1).sizeWithoutNotes()+size+reserve > backend.MaxPeriodSize {
				t.Fatalf("%d bytes, %d of them notes: %s", len(s.Text), size, s.Text)
			}
		}
	}
}
