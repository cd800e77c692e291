//go:build testall

package schedule

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

// fleet is three hosts that start one job with --no-wait --quiet, and a fourth that runs dlock inspect --check.
type fleet struct {
	service
	t       *testing.T
	random  *rand.Rand
	options Options
	label   func(time.Time) string // names the period, without the code under test
	rate    int                    // of troubles, in percent of the periods

	holder  []backend.Holder // has the lock until freeAt
	freeAt  time.Time
	finish  func() // stores the result of the holder's job
	downTo  time.Time
	deadTo  [3]time.Time
	periods []*periodLog

	decoded     record
	decodedText string
}

// periodLog is what happened in one period.
type periodLog struct {
	label         string
	runs, warned  int
	printed       bool // a start printed a line
	reported      bool // a check said "missed" after its beginning, with no run in between
	failed, shown bool // its run failed or crashed; a check said so
}

// TestYearOfTroubles: with readers, hung jobs, outages and dead hosts, each period runs once, or somebody is told. A
// healthy year prints nothing.
func TestYearOfTroubles(t *testing.T) {
	berlin, chicago := zone(t, "Europe/Berlin"), zone(t, "America/Chicago")
	date := func(z *time.Location, shift time.Duration, layout string) func(time.Time) string {
		return func(t time.Time) string {
			local, _ := time.Parse(time.DateTime, t.In(z).Format(time.DateTime))
			return local.Add(-shift).Format(layout)
		}
	}
	at := func(z *time.Location, layout string, texts ...string) func(time.Time) bool {
		return func(t time.Time) bool { return slices.Contains(texts, t.In(z).Format(layout)) }
	}
	for seed, c := range []struct {
		name   string
		period calendar.Period
		label  func(time.Time) string
		due    func(time.Time) bool // cron starts the job in this hour
		minute time.Duration
		rate   int
	}{
		{"at midnight", named("day", berlin), date(berlin, 0, time.DateOnly), at(berlin, "15", "00"), 0, 30},
		{"before midnight", named("day", berlin).Shifted(12 * time.Hour), date(berlin, 12*time.Hour, time.DateOnly), at(berlin, "15", "23"), 59, 30},
		{"twice a day", calendar.Aligned(12 * time.Hour).In(chicago), date(chicago, 0, time.DateOnly+" PM"), at(chicago, "15", "00", "12"), 0, 30},
		{"a plain duration", calendar.Every(day), date(time.UTC, 4*time.Hour, time.DateOnly), at(time.UTC, "15", "04"), 0, 30},
		{"monthly", named("month", berlin), date(berlin, 0, "2006-01"), at(berlin, "02 15", "28 03"), 0, 90},
	} {
		for name, rate := range map[string]int{"healthy": 0, "troubled": c.rate} {
			t.Run(c.name+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := &fleet{t: t, random: rand.New(rand.NewPCG(2027, uint64(seed))), options: Options{Period: c.period}, label: c.label, rate: rate}
					for hour := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC); hour.Year() == 2027; hour = hour.Add(time.Hour) {
						if c.due(hour) {
							f.startPeriod(hour.Add(c.minute * time.Minute))
						}
						f.check(hour.Add(max(30*time.Minute, c.minute*time.Minute+50*time.Second)))
					}
					f.verify()
				})
			})
		}
	}
}

// startPeriod causes a trouble now and then, and lets each living host start the job.
func (f *fleet) startPeriod(now time.Time) {
	f.advance(now)
	until := now.Add(time.Minute + time.Duration(f.random.Int64N(int64(f.options.Period.Length()*5/2))))
	lasts, exit, crashes := time.Duration(f.random.IntN(40))*time.Second, 0, false
	if len(f.periods) > 0 && f.random.IntN(100) < f.rate {
		switch f.random.IntN(7) {
		case 0:
			if f.holder == nil {
				f.holder, f.freeAt, f.finish = reader, until, func() {}
			}
		case 1:
			lasts = until.Sub(now) // it hangs
		case 2:
			f.downTo = until
		case 3:
			f.deadTo = [3]time.Time{until, until, until}
		case 4:
			f.deadTo[f.random.IntN(3)] = until
		case 5:
			exit = 1
		case 6:
			crashes = true
		}
	}
	log := &periodLog{label: f.label(now)}
	f.periods = append(f.periods, log)
	for host, skew := range []time.Duration{0, -2 * time.Second, -20 * time.Second} {
		if a := (attempt{Options: f.options, asked: now.Add(-skew), skew: skew, exit: exit, crashes: crashes}); !now.Before(f.deadTo[host]) {
			f.start(log, a, lasts)
		}
	}
}

// start does what dlock run does.
func (f *fleet) start(log *periodLog, a attempt, lasts time.Duration) {
	f.advance(a.asked)
	calls := 0
	f.fails = func() bool { calls++; return calls < 4 && f.rate > 0 && f.random.IntN(10) == 0 }
	job, ctx := f.job(a), f.t.Context()
	if a.asked.Before(f.downTo) {
		log.printed = true // exit code 69
		return
	}
	if f.holder != nil {
		r, err := job.Refuse(ctx, "", f.holder)
		if err != nil {
			f.t.Fatal(err)
		}
		if r.Warn {
			log.printed = true
			log.warned++
		}
		return
	}
	if skip, err := job.Claim(ctx, nil); err != nil {
		f.t.Fatal(err)
	} else if skip != nil {
		return
	}
	log.runs++
	f.holder = []backend.Holder{{Token: job.request.Token, Owner: backend.Owner{Kind: backend.Run}, Mode: backend.Mode{Kind: backend.Exclusive}}}
	f.freeAt = a.asked.Add(lasts)
	f.finish = func() {
		log.failed = a.crashes || a.exit != 0
		if !a.crashes && !f.freeAt.Before(f.downTo) {
			_ = job.Finish(ctx, &backend.Result{Took: lasts, ExitCode: a.exit})
		}
	}
}

// advance lets the holder end if its time is over.
func (f *fleet) advance(now time.Time) {
	if f.holder != nil && !now.Before(f.freeAt) {
		f.Now = f.freeAt
		f.finish()
		f.holder = nil
	}
}

// check does what dlock inspect --check does.
func (f *fleet) check(now time.Time) {
	f.advance(now)
	if len(f.periods) == 0 {
		return
	}
	down := now.Before(f.downTo)                       // exit code 69
	if text := string(f.Text); text != f.decodedText { // decoding takes most of the time
		f.decodedText = text
		f.decoded, _ = decode(f.Text)
	}
	job := f.decoded.jobs(backend.Status{Holders: f.holder, Period: &backend.PeriodRecord{Now: now}})[0]
	if f.rate == 0 && (job.Missed || job.Failed()) {
		f.t.Fatalf("a false alarm at %v: %+v", now, job)
	}
	for i, log := range slices.Backward(f.periods) {
		newest := i == len(f.periods)-1
		log.reported = log.reported || job.Missed && (!newest || f.label(now) != log.label || f.options.Period.OffsetLimit() == 0)
		if log.runs > 0 {
			log.shown = log.shown || job.Failed() || down
			if !newest {
				break
			}
		}
	}
}

func (f *fleet) verify() {
	kinds := map[string]int{}
	for i, log := range f.periods[:len(f.periods)-1] {
		switch {
		case i > 0 && log.label == f.periods[i-1].label:
			f.t.Fatalf("%s was started twice", log.label)
		case log.runs > 1 || log.warned > 1 || log.printed && f.rate == 0:
			f.t.Errorf("%+v", log)
		case log.failed && !log.shown:
			f.t.Errorf("nobody learned of the failure in %+v", log)
		case log.runs == 0 && log.printed:
			kinds["printed"]++
		case log.runs == 0 && log.reported:
			kinds["reported"]++
		case log.runs == 0:
			f.t.Errorf("nobody learned of the gap in %+v", log)
		default:
			kinds["ran"]++
		}
	}
	f.t.Log(kinds)
	if f.rate == 0 && len(kinds) != 1 || f.rate > 0 && len(f.periods) > 100 && len(kinds) != 3 {
		f.t.Errorf("periods: %v", kinds)
	}
}
