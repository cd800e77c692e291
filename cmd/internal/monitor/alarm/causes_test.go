package alarm

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/calendar"
)

func TestStopHintFollowsItsOwnJob(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.askTimed("slow", rarely, time.Hour).start()
		f.askTimed("overdue", f.cron("@hourly"), 0).start()
		f.askTimed("both", f.cron("@hourly"), time.Hour).start()
		time.Sleep(2 * time.Hour)
		f.round()
		message := f.want("3 new alarms")
		for _, name := range []string{"slow", "overdue", "both"} {
			below := regexp.MustCompile(`\n` + name + `: .*\n  hint: .*release --force ` + name + `\n`)
			if !below.MatchString(message) || strings.Count(message, "--force "+name) != 1 {
				t.Errorf("%s:\n%s", name, message)
			}
		}
	})
}

func TestRepeatedFailuresNameTheLastOne(t *testing.T) {
	for _, successes := range []int{1, 50} {
		simulate(t, func(f *fleet) {
			for _, exitCode := range append([]int{22, 23}, make([]int, successes)...) {
				f.askTimed("sync", f.cron("* * * * *"), 0).start().end(exitCode)
				time.Sleep(time.Minute)
			}
			f.round()
			contains(t, f.want("1 new alarm"), "sync: failed repeatedly", "; last failure ", " on db1: failed, exit code 23")
		})
	}
}

func TestMissedJobLeadsToTheBusyLock(t *testing.T) {
	for busy, hint := range map[string]string{"db": "dlock inspect db\n", "dä": "dlock inspect dä\n", strings.Repeat("<", 250): "dlock inspect\n"} {
		for _, ranSince := range []bool{false, true} {
			simulate(t, func(f *fleet) {
				f.run("sync", "@hourly", 0)
				time.Sleep(time.Hour)
				_, err := f.askTimed("sync", f.cron("@hourly"), 0).job.Refuse(f.t.Context(), busy, nil)
				f.must(err)
				time.Sleep(time.Hour)
				if ranSince {
					f.run("sync", "@hourly", 0)
				}
				f.round()
				if message := f.want("1 new alarm"); !strings.Contains(message, hint) || strings.Contains(message, "--time-zone") {
					t.Error(message)
				}
			})
		}
	}
}

func TestRunWhoseStartWasLost(t *testing.T) {
	for _, c := range []struct{ cron, restored, startedAgain bool }{
		{}, {restored: true}, {startedAgain: true}, {cron: true}, {cron: true, restored: true}, {cron: true, startedAgain: true},
	} {
		simulate(t, func(f *fleet) {
			period := calendar.Every(day)
			if c.cron {
				period = f.cron("0 2 * * *")
			}
			f.runWith("backup", period, 0)
			var remains []byte
			if c.restored {
				remains = f.jobs.record("backup").Text
			}
			time.Sleep(day)
			run := f.askTimed("backup", period, 0).start()
			time.Sleep(time.Hour)
			run.lock().Holders = nil
			run.lock().Period.Text = remains
			if c.startedAgain {
				f.runWith("backup", period, 0)
			}
			f.must(run.job.NoteLost(f.t.Context(), 76))
			f.pass(time.Hour, nil)
			if c.startedAgain {
				f.want()
				return
			}
			contains(t, f.want("1 new alarm"), "backup: failed", "on db1: the lock service lost its data during the run (exit code 76)")
			f.runWith("backup", period, 0)
			f.round()
			f.want("1 recovered")
		})
	}
}
