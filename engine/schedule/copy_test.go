package schedule

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

// otherService returns an empty service whose tokens differ from those of a plain one.
func otherService() *service { return &service{tokens: 1e6} }

// receive copies the history of another service, and reports whether it was new. Both clocks keep their present time.
func (s *service) receive(t *testing.T, from *service) bool {
	t.Helper()
	h, err := HistoryOf(backend.Status{Period: &from.PeriodRecord})
	if err != nil {
		t.Fatal(err)
	}
	if h == nil {
		return false
	}
	changed, err := h.CopyTo(t.Context(), s, func() time.Time { return from.Now }, 0)
	if err != nil {
		t.Fatal(err)
	}
	return changed
}

func (s *service) receiveAt(t *testing.T, from *service, now time.Time) bool {
	t.Helper()
	s.Now, from.Now = now, now
	return s.receive(t, from)
}

// wouldRun reports whether a start is due, and leaves the service as it is.
func (s *service) wouldRun(t *testing.T, a attempt) bool {
	t.Helper()
	trial := &service{PeriodRecord: s.PeriodRecord, tokens: 2e6}
	ran, err := trial.run(t.Context(), a)
	if err != nil {
		t.Fatal(err)
	}
	return ran
}

func (s *service) cannotStart(t *testing.T, a attempt) {
	t.Helper()
	if err := s.job(a).Unstarted(t.Context(), 127, false); err != nil {
		t.Fatal(err)
	}
}

func (s *service) hasFailed(t *testing.T, a attempt) bool {
	t.Helper()
	return slices.ContainsFunc(s.jobsAt(t, a.asked), func(h Health) bool { return h.Period == a.Period.String() && h.Failed() })
}

// TestCopyOfRandomHistories lets the jobs of one lock start on either of two services, with copies in between.
func TestCopyOfRandomHistories(t *testing.T) {
	oncePer := []Options{{Period: named("hour", time.UTC)}, {Period: named("day", time.UTC)}, {Period: calendar.Every(5 * time.Hour)}}
	crons := []Options{cronIn(t, "0 2 * * *", time.UTC), cronIn(t, "0 */6 * * *", time.UTC), cronIn(t, "30 4 * * *", time.UTC)}
	seeds := uint64(40)
	if os.Getenv("DLOCK_FULL") != "" {
		seeds = 400
	}
	for seed := range seeds {
		random := rand.New(rand.NewPCG(171, seed))
		var jobs []attempt
		isEdited := seed%2 == 0
		if isEdited { // with --cron, one name is one job
			for _, o := range crons[:1+random.IntN(len(crons))] {
				jobs = append(jobs, attempt{Options: o, command: "report"})
			}
		} else {
			for _, i := range random.Perm(len(oncePer))[:1+random.IntN(len(oncePer))] {
				jobs = append(jobs, attempt{Options: oncePer[i], command: fmt.Sprint("job", i)})
			}
		}
		from, to := &service{}, otherService()
		now, retries := mondayPlus("0h"), random.IntN(2) == 0
		for range 25 {
			now = now.Add(time.Second + time.Duration(random.Int64N(int64(time.Hour)<<random.IntN(4))))
			a, s := jobs[random.IntN(len(jobs))], []*service{from, from, to}[random.IntN(3)]
			a.asked, a.RetryFailed = now, retries
			switch random.IntN(8) {
			case 0:
				s.cannotStart(t, a)
			case 1:
				s.refuse(t, a)
			default:
				a.exit, a.crashes = random.IntN(2), random.IntN(8) == 0
				if _, err := s.run(t.Context(), a); err != nil {
					t.Fatal(err)
				}
			}
			if random.IntN(4) > 0 {
				continue
			}
			before, source := &service{PeriodRecord: to.PeriodRecord}, string(from.Text)
			to.receiveAt(t, from, now)
			merged := string(to.Text)
			fail := func(what string) {
				t.Fatalf("seed %d at %v: %s\nsource %s\nbefore %s\nmerged %s\nnow    %s", seed, now, what, source, before.Text, merged, to.Text)
			}
			if to.receiveAt(t, from, now) || string(to.Text) != merged {
				fail("a second copy has changed the destination")
			}
			if string(from.Text) != source {
				fail("the source has changed")
			}
			for _, a := range jobs {
				a.RetryFailed = retries
				for _, later := range []time.Duration{time.Second, time.Hour, 5 * time.Hour, 24 * time.Hour} {
					a.asked = now.Add(later)
					if due := from.wouldRun(t, a) && before.wouldRun(t, a); to.wouldRun(t, a) != due {
						fail(fmt.Sprintf("after %v, %v must be due only if it is on both services: %v", later, a.Period, due))
					}
				}
				a.asked = now
				onlyOneKnows := len(before.Text) == 0 && from.hasFailed(t, a)
				if bothFailed := from.hasFailed(t, a) && before.hasFailed(t, a); !isEdited && (bothFailed || onlyOneKnows) && !to.hasFailed(t, a) {
					fail("a failure is lost")
				}
				if !isEdited && to.hasFailed(t, a) && !from.hasFailed(t, a) && !before.hasFailed(t, a) {
					fail("a failure is invented")
				}
			}
		}
	}
}

// Two hosts with local locks have each run the job.
func TestCopyKeepsTheSuccessBeforeAFailure(t *testing.T) {
	daily := Options{Period: named("day", time.UTC), RetryFailed: true}
	from, to := &service{}, otherService()
	to.mustRun(t, daily.at("2h"))
	from.mustRun(t, daily.at("2h1s").failing())
	if to.receiveAt(t, from, mondayPlus("3h")); to.wouldRun(t, daily.at("4h")) {
		t.Errorf("a finished period is due again: %s", to.Text)
	}
}

// A failed job with --retry-failed is due at once, and not only in its next period.
func TestCopyKeepsAJobDueForItsRetry(t *testing.T) {
	monthly := Options{Period: named("month", time.UTC), RetryFailed: true}
	hourly := Options{Period: named("hour", time.UTC)}.at("2h30m")
	hourly.command = "another job"
	for name, before := range map[string]func(*service){
		"empty":            func(*service) {},
		"with a newer job": func(s *service) { s.mustRun(t, hourly) },
	} {
		from, to := &service{}, otherService()
		from.mustRun(t, monthly.at("2h").failing())
		before(to)
		to.receiveAt(t, from, mondayPlus("3h"))
		jobs := to.jobsAt(t, mondayPlus("3h"))
		i := slices.IndexFunc(jobs, Health.Failed)
		if want := from.onlyJob(t, "3h"); i < 0 || jobs[i].In != want.In || jobs[i].RetryOnly != want.RetryOnly {
			t.Errorf("destination %s: %+v, want %+v", name, jobs, want)
		}
	}
}

func TestCopyKeepsAFailedStartOfEitherService(t *testing.T) {
	daily := cronIn(t, "0 2 * * *", time.UTC)
	for _, swapped := range []bool{false, true} {
		from, to := &service{}, otherService()
		from.mustRun(t, daily.at("2h"))
		to.cannotStart(t, daily.at("26h"))
		if swapped {
			from, to = to, from
		}
		if to.receiveAt(t, from, mondayPlus("27h")); to.onlyJob(t, "27h").Unstarted == nil {
			t.Errorf("swapped %v: the alarm is lost: %s", swapped, to.Text)
		}
	}
}

func TestSecondCopyBringsWhatHasFollowedAStart(t *testing.T) {
	daily, weekly := cronIn(t, "0 2 * * *", time.UTC), cronIn(t, "0 2 * * 1", time.UTC)
	for name, follow := range map[string]func(*service){
		"a skipped start with an edited schedule": func(s *service) { _, _ = s.run(t.Context(), weekly.at("4h")) },
		"a check that has seen an edit":           func(s *service) { s.check(t, "4h", weekly) },
	} {
		from, to, stale := &service{}, otherService(), otherService()
		from.mustRun(t, daily.at("2h"))
		to.receiveAt(t, from, mondayPlus("3h"))
		stale.receiveAt(t, from, mondayPlus("3h"))
		follow(from)
		to.receiveAt(t, from, mondayPlus("5h"))
		if to.receiveAt(t, stale, mondayPlus("5h")) || to.onlyJob(t, "27h").Missed {
			t.Errorf("%s: the old schedule is still expected: %s", name, to.Text)
		}
	}
}

// An edited schedule gives the source's events another label than the first copy has stored.
func TestSecondCopyKeepsAnEditedJobOne(t *testing.T) {
	daily, weekly := cronIn(t, "0 2 * * *", time.UTC), cronIn(t, "0 2 * * 1", time.UTC)
	from, to := &service{}, otherService()
	from.mustRun(t, daily.at("2h"))
	from.refuse(t, daily.at("26h"))
	to.receiveAt(t, from, mondayPlus("27h"))
	if ran, err := from.run(t.Context(), weekly.at("28h")); ran || err != nil {
		t.Fatalf("ran %v, %v", ran, err)
	}
	to.receiveAt(t, from, mondayPlus("29h"))
	if job := to.onlyJob(t, "60h"); job.Missed || !job.Blocked {
		t.Errorf("the job must be blocked, and not missed: %s", to.Text)
	}
}

func TestCopyCorrectsForTheClocks(t *testing.T) {
	hourly := Options{Period: calendar.Every(time.Hour)}
	for _, ahead := range []time.Duration{20 * time.Minute, -20 * time.Minute} {
		from, to := &service{}, otherService()
		a := hourly.at("2h")
		a.asked, a.skew = a.asked.Add(ahead), -ahead
		from.mustRun(t, a)
		from.Now, to.Now = mondayPlus("2h30m").Add(ahead), mondayPlus("2h30m")
		if to.receive(t, from); to.wouldRun(t, hourly.at("2h45m")) || !to.wouldRun(t, hourly.at("3h")) || to.receive(t, from) {
			t.Errorf("with a source that is %v ahead: %s", ahead, to.Text)
		}
	}
}

func TestCopyLeavesADamagedRecordAlone(t *testing.T) {
	from, to := &service{}, &service{PeriodRecord: backend.PeriodRecord{Text: []byte("{")}}
	from.mustRun(t, cronIn(t, "0 2 * * *", time.UTC).at("2h"))
	h, _ := HistoryOf(backend.Status{Period: &from.PeriodRecord})
	if _, err := h.CopyTo(t.Context(), to, time.Now, 0); !errors.Is(err, backend.ErrDamagedPeriod) || string(to.Text) != "{" {
		t.Errorf("%v: %s", err, to.Text)
	}
}
