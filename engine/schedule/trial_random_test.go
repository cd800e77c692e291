package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/integration"
)

// cronHost has one line for the job at a time, and checks every five minutes.
type cronHost struct {
	Crontab
	line    Options
	changes map[int]Options // by the minute after which they are installed
	checks  int             // in this minute of five
	dead    bool
}

// cronFleet is two crontabs that share a job. Its times are minutes since monday.
type cronFleet struct {
	*rand.Rand
	t       *testing.T
	service service
	hosts   [2]*cronHost
	warned  int // when a start last warned of a second line
}

func forRandomFleets(t *testing.T, story func(f *cronFleet)) {
	for seed := range integration.Rounds(200) {
		f := &cronFleet{Rand: rand.New(rand.NewPCG(2028, uint64(seed))), t: t}
		for i := range f.hosts {
			f.hosts[i] = &cronHost{Crontab: Crontab{fmt.Sprint("web", i), "app"}, changes: map[int]Options{}, checks: f.IntN(5)}
		}
		if story(f); t.Failed() {
			t.Fatalf("seed %d: %s", seed, f.service.Text)
		}
	}
}

func minute(n int) time.Time { return monday.Add(time.Duration(n) * time.Minute) }

func minuteOf(t time.Time) int { return int(t.Sub(monday) / time.Minute) }

func (f *cronFleet) oneOf(expressions ...string) Options {
	return cronIn(f.t, expressions[f.IntN(len(expressions))], time.UTC)
}

// rare returns a schedule that is due on monday at 00:00, and then not for six hours.
func (f *cronFleet) rare() Options { return f.oneOf("0 */6 * * *", "0 0 * * *", "0 0 * * 1") }

func (f *cronFleet) install(line Options) {
	for _, h := range f.hosts {
		h.line = line
	}
}

func nextTime(line Options, after int) int {
	_, next := line.Period.Window(minute(after))
	return minuteOf(next)
}

// pass lets cron and the checks work until just before a minute. It returns when a check first found the job missed, or 0.
func (f *cronFleet) pass(from, to int) (missed int) {
	s := &f.service
	for now := from; now < to; now++ {
		hosts := slices.DeleteFunc(slices.Clone(f.hosts[:]), func(h *cronHost) bool { return h.dead })
		f.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
		for _, h := range hosts {
			s.host, s.user = h.Host, h.User
			if nextTime(h.line, now-1) != now {
				continue
			}
			if _, err := s.run(f.t.Context(), attempt{Options: h.line, asked: minute(now)}); err != nil {
				f.t.Fatal(err)
			}
			if s.lastJob.Conflict() != NoConflict || (s.lastSkip != nil && s.lastSkip.Conflict != NoConflict) {
				f.warned = now
			}
		}
		for _, h := range hosts {
			s.host, s.user = h.Host, h.User
			if now%5 == h.checks && s.check(f.t, fmt.Sprint(now, "m5s"), h.line) && missed == 0 {
				missed = now
			}
			if line, ok := h.changes[now]; ok {
				h.line = line
			}
		}
	}
	return missed
}

// wantSilenceUntilItStops runs the hosts until a minute, and on to the line's next start. After that, cron starts nothing.
func (f *cronFleet) wantSilenceUntilItStops(line Options, settled int) {
	s := &f.service
	if missed := f.pass(0, settled); missed != 0 {
		f.t.Errorf("a false alarm in minute %d", missed)
	}
	isMissed := func(now int) bool {
		h := f.hosts[f.IntN(2)]
		s.host, s.user = h.Host, h.User
		return s.check(f.t, fmt.Sprint(now, "m"), line)
	}
	due := nextTime(line, settled-1)
	if f.IntN(2) == 0 {
		if isMissed(due) || f.pass(due, due+5) != 0 || f.warned >= due {
			f.t.Errorf("a false alarm or warning around the start in minute %d", due)
		}
		due = nextTime(line, due)
	}
	if late := minuteOf(minute(due).Add(usualLate)); isMissed(late-1) || !isMissed(late) {
		f.t.Errorf("the job has stopped, and should be missed from minute %d on", late)
	}
}

func TestTrialsRaiseNoAlarm(t *testing.T) {
	forRandomFleets(t, func(f *cronFleet) {
		usual := f.rare()
		f.install(usual)
		end := 0
		// A check that sees the same trial again before its first start reports the earlier one's next time, as periodic-jobs.md
		// says of an edit that is taken back late. So only the trial that starts at once is repeated.
		trials := []Options{f.oneOf("* * * * *", "*/2 * * * *", "*/5 * * * *"), f.oneOf("* * * * *", "*/3 * * * *")}
		for _, trial := range trials[:1+f.IntN(2)] {
			begin := end + 1 + f.IntN(30)
			for _, i := range f.Perm(2)[:1+f.IntN(2)] {
				from := begin + f.IntN(5)
				to := from + 1 + f.IntN(15)
				f.hosts[i].changes[from] = trial
				f.hosts[i].changes[to] = usual
				end = max(end, to)
			}
		}
		f.wantSilenceUntilItStops(usual, end+30)
	})
}

func TestSlowRolloutRaisesNoAlarm(t *testing.T) {
	forRandomFleets(t, func(f *cronFleet) {
		f.install(f.oneOf("*/2 * * * *", "*/5 * * * *", "*/10 * * * *"))
		edited, begin := f.oneOf("*/30 * * * *", "0 * * * *"), 30+f.IntN(30)
		for _, h := range f.hosts {
			h.changes[begin+f.IntN(40)] = edited
		}
		f.wantSilenceUntilItStops(edited, begin+70)
	})
}

// One crontab has got a frequent line, and the other never gets it. The first one stops, together with its check.
func TestDeathBesideAnOldCrontabIsReportedOnTime(t *testing.T) {
	forRandomFleets(t, func(f *cronFleet) {
		f.install(f.rare())
		dying, frequent := f.hosts[0], f.oneOf("* * * * *", "*/5 * * * *", "*/30 * * * *")
		if f.IntN(2) == 0 {
			dying.Crontab = Crontab{f.hosts[1].Host, "root"}
		}
		edit := f.IntN(30)
		dying.changes[edit] = frequent
		death := nextTime(frequent, edit) + 1 + f.IntN(40)
		if missed := f.pass(0, death); missed != 0 {
			t.Errorf("a false alarm in minute %d", missed)
		}
		dying.dead = true
		late := minuteOf(minute(nextTime(frequent, death-1)).Add(usualLate))
		if missed := f.pass(death, late+5); missed < late {
			t.Errorf("first missed in minute %d, want the first check from %d on", missed, late)
		}
	})
}
