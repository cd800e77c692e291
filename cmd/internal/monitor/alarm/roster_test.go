package alarm

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const lostData = "the lock service has lost data, "

func TestLossOfDataIsToldOnce(t *testing.T) {
	simulate(t, func(f *fleet) {
		for i := range 500 { // more than the roster has room for
			f.run(fmt.Sprint("a-job-", i), "0 0 29 2 *", 0)
		}
		f.run("invoices", "0 0 1 * *", 3)
		f.run("payroll", "0 0 1 * *", 3)
		f.pass(pause, nil)
		f.want("2 new alarms")

		f.jobs.locks, f.shared.text = nil, nil
		f.run("payroll", "0 0 1 * *", 4)
		f.refuses = func() bool { return true }
		f.pass(3*pause, nil)
		f.refuses = func() bool { return false }
		f.pass(3*pause, nil)
		summary, message := f.summary, f.want(lostData+"now watching 1 job, 1 new alarm")
		contains(t, message, "\npayroll: failed", "yourself: invoices\n", "in this period: invoices a-job-", "hint: ")
		var unnamed int
		_, count, _ := strings.Cut(message[strings.LastIndex(message, "a-job-"):], "(")
		if _, err := fmt.Sscanf(count, "%d not named", &unnamed); err != nil || strings.Count(message, "a-job-")+unnamed < 500 {
			t.Errorf("the message doesn't count all jobs: %v\n%s", err, message)
		}
		contains(t, summary, "\npayroll: failed\n", "yourself: invoices\n")
		if len(message) > mostBytes || len(summary) > summaryBytes {
			t.Errorf("%d and %d bytes", len(message), len(summary))
		}
	})
}

func TestLostAlarmsHideNoNewOne(t *testing.T) {
	simulate(t, func(f *fleet) {
		for i := range 30 {
			f.run(fmt.Sprint(strings.Repeat("old", 30), i), "0 0 1 * *", 3)
		}
		f.round()
		f.inbox, f.jobs.locks, f.shared.text = nil, nil, nil
		for _, name := range []string{"first", "second", "third"} {
			f.run(name, "0 0 1 * *", 3)
		}
		f.refuses = func() bool { return true }
		f.round()
		f.refuses = func() bool { return false }
		f.round()
		summary, message := f.summary, f.want(lostData+"now watching 3 jobs, 3 new alarms")
		contains(t, message, "first", "second", "third")
		contains(t, summary, "first", "second", "third")
		if len(message) > mostBytes || len(summary) > summaryBytes {
			t.Errorf("%d and %d bytes", len(message), len(summary))
		}
	})
}

func TestEvictedMemoryAloneIsNoLossOfData(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.run("retired", "0 0 1 * *", 0)
		f.pass(pause, nil)
		f.jobs.locks = f.jobs.locks[:1]
		f.pass(pause, nil)
		f.shared.text = nil
		f.round()
		f.want("now watching 1 job")
	})
}

func TestFrequentRunsLeaveRosterAlone(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.run("frequent", "*/15 * * * *", 0)
		f.pass(15*time.Minute, nil)
		writes := f.roster[0].writes
		for range 8 {
			f.run("frequent", "*/15 * * * *", 0)
			f.pass(15*time.Minute, nil)
		}
		if writes == 0 || f.roster[0].writes != writes {
			t.Errorf("%d writes, and then %d", writes, f.roster[0].writes)
		}
	})
}

func TestAlarmThatHasEndedIsNotLost(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.run("invoices", "0 0 1 * *", 3)
		f.run("payroll", "0 0 1 * *", 3)
		f.pass(pause, nil)
		f.want("2 new alarms")
		f.run("invoices", "0 0 1 * *", 0)
		f.shared.text = nil
		f.round()
		f.want("now watching 3 jobs, 1 new alarm")
	})
}

func TestAlarmIsLostAlthoughItsJobHasRunAgain(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.run("invoices", "0 0 1 * *", 3)
		f.pass(pause, nil)
		f.want("1 new alarm")
		f.jobs.locks, f.shared.text = nil, nil
		f.run("invoices", "0 0 1 * *", 0)
		f.round()
		contains(t, f.want(lostData+"now watching 1 job"), "yourself: invoices\n", "in this period: healthy\n")
	})
}

func TestLossIsToldAlthoughEveryJobHasStartedAgain(t *testing.T) {
	for _, runs := range []int{1, 3} {
		simulate(t, func(f *fleet) {
			f.jobs.locks = nil
			for range runs {
				f.run("invoices", "0 * * * *", 0)
				f.pass(time.Hour, nil)
			}
			f.inbox, f.jobs.locks, f.shared.text = nil, nil, nil
			f.run("invoices", "0 * * * *", 0)
			f.pass(pause, nil)
			contains(t, f.want(lostData+"now watching 1 job"), "run twice: invoices\n")
		})
	}
}

func TestJobThatWasForgottenAndHasStartedAgainIsNoLoss(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.run("invoices", "0 0 1 * *", 0)
		f.pass(pause, nil)
		f.jobs.locks = f.jobs.locks[:1]
		f.run("invoices", "0 0 1 * *", 0)
		f.pass(pause, nil)
		f.shared.text = nil
		f.round()
		f.want("now watching 2 jobs")
	})
}

func TestHostThatHasSleptClaimsNoLossOfAForgottenJob(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.run("retired", "0 0 1 * *", 0)
		f.pass(pause, nil)
		f.dead[0] = true
		f.jobs.locks = f.jobs.locks[:1]
		f.pass(pause, nil)
		f.shared.text = nil
		f.pass(pause, nil)
		f.dead[0] = false
		f.pass(pause, nil)
		f.want("now watching 1 job")
	})
}
