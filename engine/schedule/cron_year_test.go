//go:build testall

package schedule

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

// tick is a time at which cron starts a job.
type tick struct {
	Options
	at   time.Time
	edit bool // instead, somebody has edited the schedule, and runs the new line by hand
}

// cronYear is a fleet with one job, and a model of what its hourly check must say.
type cronYear struct {
	service
	t        *testing.T
	random   *rand.Rand
	troubled bool

	freeAt time.Time // of the holders
	finish func()
	deadTo time.Time

	nextCheck                time.Time
	owed                     time.Time // the first scheduled time since the last start
	shownTo                  time.Time // an hour after the last late start
	runs, lateStarts, alarms int
}

func clockIn(layout string, texts ...string) func(time.Time) bool {
	return func(t time.Time) bool { return t.Minute()%30 == 0 && slices.Contains(texts, t.Format(layout)) }
}

func isWeekday(t time.Time) bool { return t.Weekday() != time.Saturday && t.Weekday() != time.Sunday }

var (
	onWeekdays  = crontab{"0 2 * * 1-5", func(t time.Time) bool { return t.Minute() == 0 && t.Hour() == 2 && isWeekday(t) }}
	officeHours = crontab{"*/30 9-15 * * 1-5", func(t time.Time) bool { return t.Minute()%30 == 0 && t.Hour() >= 9 && t.Hour() <= 15 && isWeekday(t) }}
	twiceADay   = crontab{"0 8,18 * * *", clockIn("15:04", "08:00", "18:00")}
	everySeven  = crontab{"*/7 * * * *", func(t time.Time) bool { return t.Minute()%7 == 0 }}
	monthly     = crontab{"0 0 1 * *", clockIn("02 15:04", "01 00:00")}
	atTheChange = crontab{"30 2 * * *", clockIn("15:04", "02:30")}

	newYear = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
)

func (c crontab) ticks(t *testing.T, z *time.Location, from, to time.Time) (ticks []tick) {
	o := cronIn(t, c.text, z)
	for _, at := range c.fires(z, from, to) {
		ticks = append(ticks, tick{Options: o, at: at})
	}
	return ticks
}

// TestYearWithCron: each scheduled time runs once, unless hosts are dead, the job is paused or its last run hangs. The
// check speaks exactly when a start is too late, and a healthy year prints nothing.
func TestYearWithCron(t *testing.T) {
	berlin, end := zone(t, "Europe/Berlin"), newYear.AddDate(1, 0, 0)
	years := map[string][]tick{}
	all := []crontab{onWeekdays, officeHours, twiceADay, monthly, atTheChange, everySeven}
	for _, c := range all {
		ticks := c.ticks(t, berlin, newYear, end)
		if len(ticks) > 1000 && os.Getenv("DLOCK_FULL") == "" { // only around the end of summer time
			i := slices.IndexFunc(ticks, func(k tick) bool { return k.at.YearDay() >= 304 })
			ticks = ticks[i-300 : i+300]
		}
		years[c.text] = ticks
	}
	for i := range 18 {
		c, edited := all[i%5], newYear.Add(time.Duration(i)*20*day+12*time.Hour+20*time.Minute)
		years["edited"] = append(years["edited"], tick{cronIn(t, c.text, berlin), edited, true})
		years["edited"] = append(years["edited"], c.ticks(t, berlin, edited, edited.Add(20*day))...)
	}
	for name, ticks := range years {
		t.Run(name, func(t *testing.T) {
			for _, troubled := range []bool{false, true} {
				y := &cronYear{t: t, random: rand.New(rand.NewPCG(2027, 1)), troubled: troubled}
				y.live(ticks)
				if troubled != (y.alarms > 0) || troubled != (y.lateStarts > 0) || y.runs < len(ticks)/4 {
					t.Errorf("troubled %v: %d of %d runs, %d of them late, %d alarms", troubled, y.runs, len(ticks), y.lateStarts, y.alarms)
				}
			}
		})
	}
}

func (y *cronYear) live(ticks []tick) {
	y.nextCheck = ticks[0].at.Truncate(time.Hour).Add(75 * time.Minute)
	for i, k := range ticks[:len(ticks)-1] {
		y.advance(k.at.Add(-calendar.Early))
		if k.edit {
			y.start(k, k.at, time.Second)
			y.owed = time.Time{}
			continue
		}
		if y.owed.IsZero() {
			y.owed = k.at
		}
		delay, lasts := time.Duration(0), time.Duration(y.random.IntN(40))*time.Second
		soon := ticks[i+1 : min(i+5, len(ticks))]
		if y.troubled && i > 0 && y.holders == nil && !slices.ContainsFunc(soon, func(k tick) bool { return k.edit }) {
			until := soon[y.random.IntN(len(soon))].at.Add(-time.Minute)
			switch y.random.IntN(min(len(ticks)/2, 30)) {
			case 0:
				y.deadTo = until
			case 1:
				y.holders, y.freeAt, y.finish = reader, until, func() {}
			case 2:
				lasts = until.Sub(k.at)
			case 3, 4:
				delay = time.Duration(y.random.Int64N(int64(min(soon[0].at.Sub(k.at)/2, time.Hour))))
			}
		}
		if k.at.Before(y.deadTo) {
			continue
		}
		want := y.runs
		if y.holders == nil {
			want++
		}
		for _, host := range []time.Duration{-3 * time.Second, time.Second, 20 * time.Second} {
			y.start(k, k.at.Add(delay+host), lasts)
		}
		if y.runs != want {
			y.t.Fatalf("%v: %d runs so far, want %d", k.at, y.runs, want)
		}
	}
}

func (y *cronYear) isLate(now time.Time) bool {
	return !y.owed.IsZero() && now.Sub(y.owed) >= usualLate
}

// start does what dlock run does.
func (y *cronYear) start(k tick, now time.Time, lasts time.Duration) {
	y.advance(now)
	y.host = now.Format("web05")
	job, ctx := y.job(attempt{Options: k.Options, asked: now}), y.t.Context()
	if y.holders != nil {
		r, err := job.Refuse(ctx, "", y.holders)
		silent, isJob := r.Overrun || (r.Started != nil && r.Started.Running), y.holders[0].Token != ""
		if err != nil || silent != (isJob && !y.isLate(now)) {
			y.t.Fatalf("%v: %+v, %v", now, r, err)
		}
		return
	}
	skip, err := job.Claim(ctx, nil)
	if err != nil || (job.Conflict() != NoConflict && !k.edit) {
		y.t.Fatalf("%v: an error or a warning: %v", now, err)
	}
	if skip != nil {
		if skip.OtherZone || !skip.Succeeded() || (skip.SameHost && !k.edit) {
			y.t.Fatalf("%v: the skip prints a line: %+v", now, skip)
		}
		return
	}
	y.runs++
	if y.isLate(now) {
		y.lateStarts++
		y.shownTo = now.Add(time.Hour)
	}
	y.owed = time.Time{}
	y.holders, y.freeAt = []backend.Holder{{Token: job.request.Token}}, now.Add(lasts)
	y.finish = func() { _ = job.Finish(ctx, &backend.Result{Took: lasts}) } // a check would see a crash
}

// advance runs the checks until now, and lets the holder end if its time is over.
func (y *cronYear) advance(now time.Time) {
	var rec record
	if y.nextCheck.Before(now) {
		rec, _ = decode(y.Text)
	}
	for ; y.nextCheck.Before(now); y.nextCheck = y.nextCheck.Add(time.Hour) {
		jobs := rec.jobs(backend.Status{Holders: y.holders, Period: &backend.PeriodRecord{Now: y.nextCheck}})
		want := y.isLate(y.nextCheck) || y.nextCheck.Before(y.shownTo)
		if len(jobs) != 1 || jobs[0].Missed != want || jobs[0].Failed() {
			y.t.Fatalf("%v: missed should be %v: %+v\n%s", y.nextCheck, want, jobs, y.Text)
		}
		if want {
			y.alarms++
		}
	}
	if y.holders != nil && !now.Before(y.freeAt) {
		y.finish()
		y.holders = nil
	}
}

// TestYearInTwoZones: the hosts of one zone keep the job, and the others warn. The zones change to summer time on different days.
func TestYearInTwoZones(t *testing.T) {
	for _, c := range []crontab{onWeekdays, twiceADay, monthly, atTheChange} {
		end := newYear.AddDate(1, 0, 0)
		ticks := slices.Concat(c.ticks(t, zone(t, "Europe/Berlin"), newYear, end), c.ticks(t, zone(t, "America/New_York"), newYear, end))
		slices.SortFunc(ticks, func(a, b tick) int { return a.at.Compare(b.at) })
		s := &service{}
		for _, k := range ticks {
			ran, err := s.run(t.Context(), attempt{Options: k.Options, asked: k.at})
			if err != nil || ran != (k.Options == ticks[0].Options) || (!ran && !s.lastSkip.OtherZone) {
				t.Fatalf("%s at %v: ran %v, %v", c.text, k.at, ran, err)
			}
			if job := s.jobsAt(t, k.at.Add(15*time.Minute))[0]; job.Missed {
				t.Fatalf("%s at %v: %+v", c.text, k.at, job)
			}
		}
	}
}
