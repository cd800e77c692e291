package alarm

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestJobThatFailsEveryFortyMinutesHasOneAlarm(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.minutes(12*60, func(minute int) bool { return minute%40 == 2 })
		f.want(over, "1 new alarm")
		f.minutes(30, in())
		f.want("1 recovered")
	})
}

func TestJobThatFailsEveryHourHasItsReminder(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.minutes(25*60, func(minute int) bool { return minute%60 == 1 || minute == 2 })
		contains(t, f.want("1 new alarm", "reminder, 1 alarm still open"), "\nsync: failed repeatedly")
	})
}

func TestUnsettledJobCanBeMissedAgain(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.minutes(5, in(1, 2))
		f.pass(20*time.Minute, nil)
		f.minutes(180, func(minute int) bool { return minute%40 == 2 })
		f.inbox = nil
		f.pass(20*time.Minute, nil)
		contains(t, f.want("1 new alarm"), "\nsync: missed")
	})
}

func TestFailureBetweenChecksWhileTheMemoryIsFull(t *testing.T) {
	simulate(t, func(f *fleet) {
		for i := range 120 {
			f.run(fmt.Sprint("job", i), "0 0 * * *", 1)
		}
		f.minutes(5, in())
		f.want("120 new alarms")
		f.minutes(20, in(2))
		f.want(over + ", 120 alarms still open")
	})
}

func TestForgottenJobRecoversOnlyWithItsResult(t *testing.T) {
	for exitCode, want := range [][]string{{"1 recovered"}, nil} {
		simulate(t, func(f *fleet) {
			f.startBackup().end(1)
			f.pass(pause, nil)
			f.want("1 new alarm")
			f.jobs.record("backup").Text = nil // dlock forget
			f.must(f.askTimed("backup", rarely, time.Hour).job.Unstarted(f.t.Context(), 127, false))
			time.Sleep(time.Second)
			run := f.startBackup()
			f.pass(30*time.Minute, nil)
			f.want()
			run.end(exitCode)
			f.pass(pause, nil)
			f.want(want...)
		})
	}
}

func TestFailureBetweenChecksWhileUnnamedAlarmsChange(t *testing.T) {
	simulate(t, func(f *fleet) {
		for i := range 120 {
			f.run(fmt.Sprintf("job%03d", i), "0 0 * * *", 1)
		}
		f.minutes(10, in())
		f.want("120 new alarms")
		f.minutes(10, func(minute int) bool {
			if minute == 2 {
				f.run("job119", "0 0 * * *", 0)
			}
			return minute == 2
		})
		if all := strings.Join(f.inbox, ""); strings.Count(all, "sync: failed and recovered") != 1 || strings.Contains(all, "job119: failed") {
			t.Error(all)
		}
	})
}
