package alarm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/stored"
)

const over = "1 failed and recovered"

// minutes runs a job every minute and the checks every five. The job fails in the given minutes.
func (f *fleet) minutes(count int, fails func(minute int) bool) {
	for minute := range count {
		f.run("sync", "* * * * *", map[bool]int{true: 3}[fails(minute)])
		if minute%5 == 0 {
			f.round()
		}
		time.Sleep(time.Minute)
	}
}

func in(minutes ...int) func(int) bool {
	return func(minute int) bool { return slices.Contains(minutes, minute) }
}

func TestFailureBetweenChecks(t *testing.T) {
	for name, c := range map[string]struct {
		fails func(int) bool
		want  []string
	}{
		"once":                    {in(2), []string{over}},
		"every other hour":        {in(2, 122), times(2, over)},
		"seen by a check":         {in(5), []string{"1 new alarm", "1 recovered"}},
		"twice between checks":    {in(1, 3), []string{"1 new alarm", "1 recovered"}},
		"in every second run":     {func(m int) bool { return m < 120 && m%2 == 1 }, []string{"1 new alarm", "1 recovered"}},
		"as often as it can tell": {func(m int) bool { return m%65 == 2 }, times(4, over)},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(f *fleet) {
				f.minutes(240, c.fails)
				f.want(c.want...)
			})
		})
	}
}

func TestFailureBetweenChecksWaitsForTheReceiver(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.refuses = func() bool { return true }
		f.minutes(30, in(2))
		f.refuses = func() bool { return false }
		f.minutes(60, in())
		contains(f.t, f.want(over), "\nsync: failed and recovered (cron * * * * *): last failure ", "exit code 3")
	})
}

func TestFailureThatHadAnAlarmIsNotToldAgain(t *testing.T) {
	for name, story := range map[string]func(f *fleet){
		"its alarm was not delivered": func(f *fleet) {
			f.refuses = func() bool { return true }
			f.minutes(7, in(5))
			f.refuses = func() bool { return false }
			f.minutes(10, in())
			f.want(over)
		},
		"an earlier release has told it": func(f *fleet) {
			f.minutes(15, in(5))
			f.shared.text = memory{Greeted: 1}.encode()
			f.minutes(10, in())
			f.want("1 new alarm", "1 recovered")
		},
		"the hosts fall back on their own memories": func(f *fleet) {
			f.minutes(15, in(5))
			f.shared.lockErr = backend.ErrDenied
			f.minutes(10, in())
			f.want("1 new alarm", "1 recovered")
		},
		"the memory was full": func(f *fleet) {
			for _, exitCode := range []int{1, 0} {
				time.Sleep(time.Minute)
				for i := range 120 {
					f.run(fmt.Sprint("job", i), "* * * * *", exitCode)
				}
				f.round()
			}
			if all := strings.Join(f.inbox, ""); len(f.inbox) != 2 || strings.Contains(all, "failed and recovered") {
				f.t.Error(all)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { simulate(t, story) })
	}
}

func TestSlowClockRepeatsNoFailure(t *testing.T) {
	const now = 1_800_000_000
	for ahead, kept := range map[seconds]bool{5 * 60: true, 24 * 60 * 60: false} {
		if m := decode(memory{Told: now + ahead}.encode(), now); (m.Told == now+ahead) != kept {
			t.Errorf("%d s ahead becomes %d", ahead, m.Told-now)
		}
	}
}

func TestEmptyRunsAfterAnUnseenStop(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.play("sync", "* * * * *", time.Minute, pastRun{20 * time.Second, 0})
		f.dead = [3]bool{true, true, true}
		f.play("sync", "* * * * *", time.Minute, pastRun{50 * time.Second, 124}, pastRun{time.Millisecond, 0})
		f.dead = [3]bool{}
		f.round()
		contains(f.t, f.want(over+" but may have done nothing"), "lock file")
	})
}

func TestLongRunFailsBetweenChecks(t *testing.T) {
	simulate(t, func(f *fleet) {
		hourly := f.cron("0 * * * *")
		long := f.askTimed("sync", hourly, 10*time.Minute).start()
		f.pass(55*time.Minute, nil)
		long.end(124)
		time.Sleep(5 * time.Minute)
		f.askTimed("sync", hourly, 10*time.Minute).start().end(0)
		f.pass(30*time.Minute, nil)
		if all := strings.Join(f.inbox, ""); len(f.inbox) != 2 || !strings.Contains(all, "running too long") || !strings.Contains(all, over) {
			t.Error(all)
		}
	})
}

func TestSuccessfulRetryIsNoPastFailure(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.run("nightly", "0 2 * * *", 3)
		time.Sleep(time.Minute)
		f.run("nightly", "0 2 * * *", 0)
		f.pass(time.Hour, nil)
		f.want()
	})
}

// Otherwise the releases would keep different entries of a full memory, and take turns at reporting a change.
func TestEarlierReleasesLeaveTheSameRoom(t *testing.T) {
	m := memory{Told: 1_800_000_000}
	unknown, err := stored.Unmarshal(m.encode(), &struct{}{})
	if earlier := (memory{unknown: unknown}); err != nil || m.roomInOpen() != earlier.roomInOpen() || m.roomInOpen() >= schedule.AlarmRoom-headSize {
		t.Errorf("%d bytes, but %d for %s: %v", m.roomInOpen(), earlier.roomInOpen(), unknown, err)
	}
	if !strings.Contains(string(unknown), "told") {
		t.Error(unknown)
	}
}

// The check always comes just after the job, and one check is left out.
func TestFailureOfARareJobBetweenChecks(t *testing.T) {
	for cron, interval := range map[string]time.Duration{"0 * * * *": time.Hour, "0 2 * * *": day} {
		simulate(t, func(f *fleet) {
			for _, exitCode := range []int{0, 3, 0, 0, 0} {
				f.run("sync", cron, exitCode)
				time.Sleep(time.Second)
				if exitCode == 0 {
					f.round()
				}
				time.Sleep(interval - time.Second)
			}
			contains(f.t, f.want(over), "exit code 3")
		})
	}
}

func TestFailureBetweenChecksOutlastsALongOutageOfTheReceiver(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.refuses = func() bool { return true }
		f.minutes(180, in(2))
		f.refuses = func() bool { return false }
		f.minutes(10, in())
		contains(f.t, f.want("1 recovered"), "\nsync: ", "you may not have received the alarm")
	})
}

func TestCommandIsMissingBetweenChecks(t *testing.T) {
	simulate(t, func(f *fleet) {
		const cron = "* * * * *"
		f.minutes(4, in())
		for range 2 {
			job := schedule.Ask(&f.jobs, backend.Request{Name: "sync"}, nil, schedule.Options{Period: f.cron(cron)})
			f.must(job.Unstarted(f.t.Context(), 127, false))
			time.Sleep(time.Minute)
			f.minutes(20, in())
		}
		f.minutes(90, in())
		contains(f.t, f.want(over), "not started")
	})
}

// The crash has no time of its own, and another job's failure is told while the run is still going.
func TestCrashBetweenChecks(t *testing.T) {
	simulate(t, func(f *fleet) {
		const hourly = "0 * * * *"
		f.run("import", hourly, 0)
		time.Sleep(time.Hour)
		run := f.askTimed("import", f.cron(hourly), 0).start()
		f.minutes(60, in(2))
		f.want(over)
		run.lock().Holders = nil
		f.run("import", hourly, 0)
		f.minutes(30, in())
		contains(f.t, f.want(over), "\nimport: ", "crashed")
	})
}

func TestFailureBetweenChecksAfterAMissedRun(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.minutes(5, in())
		f.pass(20*time.Minute, nil)
		f.minutes(5, in())
		f.want("1 new alarm")
		f.minutes(10, in(2))
		f.want(over + ", 1 alarm still open")
	})
}
