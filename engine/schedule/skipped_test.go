package schedule

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

// pausedJob is a record whose starts either run or meet a pause.
type pausedJob struct {
	t      *testing.T
	period calendar.Period
	rec    record
}

func (p *pausedJob) ask(now time.Time) request {
	r := Options{Period: p.period}.request(backend.Request{Token: now.String()}, []string{"job"}, now)
	r.Started = now.UTC()
	return r
}

func (p *pausedJob) runs(now time.Time) {
	p.t.Helper()
	r := p.ask(now)
	starts, usedBy, err := decide(p.rec.Starts, nil, r)
	if err != nil || usedBy != nil {
		p.t.Fatalf("the job doesn't run at %v: %v", now, err)
	}
	p.rec.begin(r, starts)
	p.rec.Starts[0].Result = &backend.Result{}
}

func (p *pausedJob) skips(now time.Time) {
	p.t.Helper()
	if err := p.rec.skipPaused(p.ask(now), now.Format("0215"), ""); err != nil {
		p.t.Fatal(err)
	}
}

func (p *pausedJob) health(now time.Time) Health {
	text, _ := p.rec.encode()
	jobs, _ := Jobs(backend.Status{Period: &backend.PeriodRecord{Text: text, Now: now}})
	return jobs[0]
}

func (p *pausedJob) isMissedFrom(at time.Time) {
	p.t.Helper()
	if before, after := p.health(at.Add(-time.Minute)), p.health(at.Add(time.Minute)); before.Missed || before.Blocked || !after.Missed {
		p.t.Errorf("not missed from %v on: %+v", at, before)
	}
}

func TestPauseAcrossSummerTime(t *testing.T) {
	berlin, _ := time.LoadLocation("Europe/Berlin")
	at := func(day, minute int) time.Time { return time.Date(2027, 10, day, 4, minute, 0, 0, berlin) }
	period, _ := calendar.Cron("0 4 * * *", berlin, 10*time.Minute)
	p := pausedJob{t: t, period: period}
	p.runs(at(28, 0))
	p.skips(at(29, 0))
	p.skips(at(30, 0))
	p.isMissedFrom(at(31, 10))
	p.runs(at(31, 0))
	p.isMissedFrom(at(32, 10))
}

func TestPauseIsNoRecovery(t *testing.T) {
	period, _ := calendar.Cron("0 * * * *", time.UTC, 10*time.Minute)
	p := pausedJob{t: t, period: period}
	p.runs(monday)
	p.skips(monday.Add(2 * time.Hour))
	if !p.health(monday.Add(121 * time.Minute)).Overdue {
		t.Error("the skipped start has excused an earlier time")
	}
}

func TestPausedPeriodStaysUnused(t *testing.T) {
	named, _ := calendar.Named("day", time.UTC)
	for period, missed := range map[calendar.Period]time.Duration{named: 5*day + time.Hour, calendar.Every(day): 5*day - day/10} {
		p := pausedJob{t: t, period: period}
		p.runs(monday)
		for since := day; since <= 3*day; since += day {
			p.skips(monday.Add(since))
		}
		p.isMissedFrom(monday.Add(missed))
		end := monday.Add(3*day + time.Hour)
		if h := p.health(end); h.In > 0 || h.Skipped == nil {
			t.Errorf("%v: the job isn't due after its pause: %+v", period, h)
		}
		p.runs(end)
		if h := p.health(end); h.Missed || h.Skipped != nil {
			t.Errorf("%v: the pause has left a gap: %+v", period, h)
		}
	}
}

func TestOnlyAnAnnouncedPauseExcuses(t *testing.T) {
	holder := backend.Holder{Token: "12345678-abc", Owner: backend.Owner{Kind: backend.Detached, Command: PauseCommand}, Held: time.Hour, Left: time.Hour}
	fresh := holder
	fresh.Held = time.Second
	for name, c := range map[string]struct {
		holder  backend.Holder
		end     pauseEnd
		excuses bool
	}{
		"before its end":         {holder, pauseEnd{"12345678", millisOf(monday.Add(time.Second))}, true},
		"after its end":          {holder, pauseEnd{"12345678", millisOf(monday.Add(-time.Second))}, false},
		"an earlier pause's end": {holder, pauseEnd{"87654321", millisOf(monday.Add(day))}, false},
		"about to store its end": {fresh, pauseEnd{}, true},
		"its end has been lost":  {holder, pauseEnd{}, false},
	} {
		if got := (record{Paused: c.end}).pauseAmong([]backend.Holder{c.holder}, monday).excusesStarts(); got != c.excuses {
			t.Errorf("%s: excuses is %v", name, got)
		}
	}
}

func TestCopyRevivesNoSilence(t *testing.T) {
	silenced := record{Silence: silence{By: "ann", At: millisOf(monday), Until: millisOf(monday.Add(day))}}
	var there record
	there.merge(silenced)
	if there.Silence != silenced.Silence {
		t.Fatal("the silence isn't copied")
	}
	ended := millisOf(monday.Add(time.Hour))
	there.Silence = silence{At: ended, Until: ended}
	if there.merge(silenced); there.Silence.at(monday.Add(2*time.Hour)) != nil {
		t.Error("a second copy has brought the silence back")
	}
}
