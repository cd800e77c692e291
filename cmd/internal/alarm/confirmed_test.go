package alarm

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/cmd/internal/show/status"
)

var (
	jobFailed = status.Checked{
		Jobs:     map[string]int{"job": 1},
		Findings: []status.Finding{{Lock: "job", Kind: status.Failed, Text: "failed"}},
	}
	jobSucceeded = status.Checked{Jobs: map[string]int{"job": 1}}
)

// checkWhileChanging runs a check that sees first without the lock, and second with it. meanwhile runs in between.
func (f *fleet) checkWhileChanging(first, second status.Checked, meanwhile func()) {
	looked := false
	look := func(context.Context, error) status.Checked {
		if looked {
			return second
		}
		looked = true
		meanwhile()
		return first
	}
	check := Check{Suggest: suggest, Shared: &f.shared, Local: []Store{&f.local[0]}, Deliver: f.deliver, Hide: hideNothing, Look: look}
	f.must(check.Run(f.t.Context()))
}

func TestConfirmedFailureIsSent(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.checkWhileChanging(jobFailed, jobSucceeded, func() {})
		f.want("1 new alarm")
		f.must(f.check(1, jobSucceeded))
		f.want("1 recovered")
	})
}

func TestConfirmedFailureIsSentOnceByAllHosts(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.checkWhileChanging(jobFailed, jobSucceeded, func() {
			f.checkWhileChanging(jobFailed, jobSucceeded, func() {
				f.checkWhileChanging(jobFailed, jobSucceeded, func() {})
			})
		})
		f.want("1 new alarm")
	})
}

func TestConfirmedFailureIsSentDuringAnOutage(t *testing.T) {
	simulate(t, func(f *fleet) {
		outage := status.Checked{Findings: []status.Finding{{Kind: status.Unchecked, Text: "the jobs cannot be checked"}}}
		f.checkWhileChanging(jobFailed, outage, func() { f.down = true })
		if message := f.want("2 new alarms"); !strings.Contains(message, "job: failed") {
			t.Error(message)
		}
	})
}

func TestSlowCheckRaisesNoAlarmThatHasEnded(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.must(f.check(1, jobFailed))
		withNews := jobFailed.Keeping([]status.Finding{{Lock: "stuck", Kind: status.Problem, Text: "problem: damaged"}})
		f.checkWhileChanging(withNews, jobSucceeded, func() { f.must(f.check(1, jobSucceeded)) })
		f.want("1 new alarm", "1 recovered", "1 new alarm")
	})
}

// Cron starts the job and the checks in the same second, so the job may succeed while a check that saw its failure waits for the lock.
func TestFailureThatEndsDuringTheCheckIsToldOnce(t *testing.T) {
	for name, c := range map[string]struct {
		otherHost func(f *fleet, failed, succeeded status.Checked)
		want      []string
	}{
		"alone": {func(*fleet, status.Checked, status.Checked) {}, []string{over}},
		"another host has seen the failure": {
			func(f *fleet, failed, _ status.Checked) { f.must(f.check(1, failed)) }, []string{"1 new alarm", "1 recovered"},
		},
		"another host has seen the success": {
			func(f *fleet, _, succeeded status.Checked) { f.must(f.check(1, succeeded)) }, []string{over},
		},
		"another host has seen both": {
			func(f *fleet, failed, succeeded status.Checked) { f.checkWhileChanging(failed, succeeded, func() {}) }, []string{over},
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(f *fleet) {
				f.minutes(3, in(2))
				failed := f.report().Check(suggest)
				f.run("sync", "* * * * *", 0)
				succeeded := f.report().Check(suggest)
				f.checkWhileChanging(failed, succeeded, func() { c.otherHost(f, failed, succeeded) })
				f.round()
				f.want(c.want...)
			})
		})
	}
}

func TestPastFailureHidesNoOtherFinding(t *testing.T) {
	kept := func(lock string, kind status.Kind) status.Checked {
		return jobSucceeded.Keeping([]status.Finding{{Lock: lock, Kind: kind}})
	}
	for name, c := range map[string]struct {
		seen      status.Checked
		told      seconds
		inFinding bool
	}{
		"the memory is new":               {seen: kept("job", status.Failed)},
		"another job of the lock fails":   {seen: jobFailed, told: 1},
		"another lock has failed":         {seen: kept("other", status.Failed), told: 1},
		"the job was missed":              {seen: kept("job", status.Missed), told: 1},
		"the past failure won't get told": {seen: kept("job", status.Failed), told: 1, inFinding: true},
	} {
		c.seen.PastFailures = []status.PastFailure{{Lock: "job", Ended: time.Unix(2, 0), InFinding: c.inFinding}}
		if n, _ := (observation{Checked: c.seen, now: 3}).compare(memory{Told: c.told}); len(n.alarms) != 1 {
			t.Errorf("%s: %+v", name, n)
		}
	}
}
