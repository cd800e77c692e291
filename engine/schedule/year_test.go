package schedule

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

// service stores one period, and the last run of its lock. The test sets its clock.
type service struct {
	backend.PeriodRecord
	fails     func() bool // asked before and after each write
	last      *backend.LastRun
	lastStart time.Time
	tokens    int
	host      string
	user      string
	holders   []backend.Holder

	lastJob  *Job // of run
	lastSkip *Skip
}

func (s *service) inspect(context.Context, ...string) ([]backend.Status, error) {
	return []backend.Status{{Holders: s.holders, Period: &s.PeriodRecord}}, nil
}

func (s *service) LoadPeriod(context.Context, string) (backend.PeriodRecord, error) {
	return s.PeriodRecord, nil
}

func (s *service) SwapPeriod(_ context.Context, _ string, old backend.PeriodRecord, text []byte, _ time.Duration) (bool, error) {
	if s.fails != nil && s.fails() {
		return false, backend.ErrNoAnswer
	}
	if string(old.Text) != string(s.Text) {
		return false, nil
	}
	s.Text = text
	if s.fails != nil && s.fails() {
		return false, backend.ErrNoAnswer
	}
	return true, nil
}

// attempt is one start of dlock.
type attempt struct {
	Options
	command      string
	asked        time.Time // on the clock of the service
	skew, waited time.Duration
	exit         int
	crashes      bool
	oldRelease   bool
	log          Log
}

func (s *service) job(a attempt) *Job {
	s.tokens++
	s.Now = a.asked.Add(a.waited)
	req := backend.Request{Token: strconv.Itoa(s.tokens), Owner: backend.Owner{Host: s.host, User: s.user}}
	return &Job{
		recordRef: recordRef{store: s}, inspect: s.inspect, limit: 10 * time.Second,
		request: a.request(req, []string{a.command}, a.asked.Add(a.skew)), waited: func() time.Duration { return a.waited },
	}
}

// run does what dlock run does under its lock, and reports whether the command ran.
func (s *service) run(ctx context.Context, a attempt) (bool, error) {
	j := s.job(a)
	if a.oldRelease {
		j = nil
	}
	if s.last != nil {
		s.last.Ago = s.Now.Sub(s.lastStart)
	}
	skip, err := j.Claim(ctx, s.last)
	s.lastJob, s.lastSkip = j, skip
	if skip != nil || err != nil {
		_ = j.Undo(ctx, 69)
		return false, err
	}
	s.last, s.lastStart = &backend.LastRun{Tracked: !a.oldRelease, AfterSuccess: s.last.SinceSuccess()}, s.Now
	if !a.crashes {
		s.last.Result = &backend.Result{ExitCode: a.exit}
	}
	j.Logged(a.log)
	return true, j.Finish(ctx, s.last.Result)
}

func zone(t *testing.T, name string) *time.Location {
	t.Helper()
	z, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

func named(unit string, z *time.Location) calendar.Period {
	p, _ := calendar.Named(unit, z)
	return p
}

// TestYear lets the cron of five hosts start a job for a year. In Santiago, summer time skips midnight.
func TestYear(t *testing.T) {
	berlin, santiago := zone(t, "Europe/Berlin"), zone(t, "America/Santiago")
	format := func(layout string, z *time.Location) func(time.Time) string {
		return func(t time.Time) string { return t.In(z).Format(layout) }
	}
	for seed, c := range []struct {
		Options
		label func(time.Time) string // names the period, without the code under test
		least int                    // periods in the year
	}{
		{Options{Period: named("hour", berlin)}, format("2006-01-02 15 MST", berlin), 8760},
		{Options{Period: named("day", berlin)}, format(time.DateOnly, berlin), 365},
		{Options{Period: named("day", santiago), RetryFailed: true}, format(time.DateOnly, santiago), 365},
		{Options{Period: named("week", berlin), RetryFailed: true}, func(t time.Time) string { return fmt.Sprint(t.In(berlin).ISOWeek()) }, 52},
		{Options{Period: named("month", santiago)}, format("2006-01", santiago), 12},
		{Options{Period: calendar.Aligned(7 * time.Hour)}, func(t time.Time) string { return fmt.Sprint(t.Unix() / (7 * 3600)) }, 1251},
	} {
		t.Run(c.Period.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(2027, uint64(seed)))
				s, runs, faulty := &service{}, map[string]int{}, map[string]bool{}
				starts, least := startsOfYear(random, c.Options, c.label), c.least
				if least > 1000 && os.Getenv("DLOCK_FULL") == "" { // only the months in which summer time begins and ends
					starts = slices.DeleteFunc(starts, func(a attempt) bool { return !slices.Contains([]time.Month{3, 10}, a.asked.Month()) })
					least /= 6
				}
				for _, a := range starts {
					label, calls, outage := c.label(a.asked.Add(a.skew)), 0, !c.RetryFailed && random.IntN(100) == 0
					s.fails = func() bool { // a single loss, or an outage that begins with a lost answer
						calls++
						return outage && calls > 1 || calls < 6 && random.IntN(10) == 0
					}
					ran, err := s.run(t.Context(), a)
					switch {
					case a.command == "manual" && !ran, a.skew.Abs() > time.Hour && (ran || err == nil):
						t.Fatalf("%+v: ran %v, %v", a, ran, err)
					case a.command == "manual", a.skew.Abs() > time.Hour:
					case err != nil && !outage:
						t.Fatalf("%+v: %v", a, err)
					case ran && (!c.RetryFailed || a.exit == 0 && !a.crashes):
						runs[label]++
					default:
						runs[label] += 0
						faulty[label] = faulty[label] || err != nil
					}
				}
				for label, n := range runs {
					if n > 1 || n == 0 && !faulty[label] {
						t.Errorf("%s has %d runs", label, n)
					}
				}
				if len(runs) < least {
					t.Errorf("only %d periods", len(runs))
				}
			})
		})
	}
}

// startsOfYear returns the starts in the order in which they get the lock. Each host starts the job when its own clock
// shows a new period, and sometimes again in the middle.
func startsOfYear(random *rand.Rand, o Options, label func(time.Time) string) (all []attempt) {
	sometimes := func(most time.Duration) time.Duration {
		return time.Duration(random.Int64N(int64(most)) * (random.Int64N(3) / 2))
	}
	for tick := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC); tick.Year() == 2027; tick = tick.Add(time.Hour) {
		if label(tick) == label(tick.Add(-time.Second)) && random.IntN(30) > 0 {
			continue
		}
		for host, skew := range []time.Duration{0, time.Second, -2 * time.Second, 4 * time.Minute, -7 * time.Minute} {
			a := attempt{Options: o, command: "job", skew: skew, asked: tick.Add(sometimes(20*time.Minute) - skew), waited: sometimes(20 * time.Minute)}
			if host > 0 { // one host always works, so that --retry-failed can succeed
				a.exit, a.crashes = random.IntN(5)/4, random.IntN(10) == 0
			}
			all = append(all, a)
		}
		switch random.IntN(10) {
		case 0, 1, 2:
			all = append(all, attempt{command: "manual", asked: tick.Add(-sometimes(time.Hour)), exit: random.IntN(2)})
		case 3:
			all = append(all, attempt{Options: o, command: "job", asked: tick, skew: time.Duration(80*random.IntN(2)-40) * day})
		}
	}
	slices.SortStableFunc(all, func(a, b attempt) int { return a.asked.Add(a.waited).Compare(b.asked.Add(b.waited)) })
	return all
}
