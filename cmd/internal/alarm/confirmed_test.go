package alarm

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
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

// A past failure may only replace a confirmed finding if it gets told instead.
func TestPastFailureHidesNoOtherFinding(t *testing.T) {
	missed := jobSucceeded.Keeping([]status.Finding{{Lock: "job", Kind: status.Missed, Text: "missed"}})
	for name, c := range map[string]struct {
		first, second status.Checked
		past          status.PastFailure
		endedAfter    time.Duration // from memory.Told
		readOnly      bool
	}{
		"a crash is dated at the run's start":  {jobFailed, jobSucceeded, status.PastFailure{Lock: "job"}, -time.Second, false},
		"a second failed start doesn't count":  {jobFailed, jobSucceeded, status.PastFailure{Lock: "job"}, 0, false},
		"another finding stands for it":        {jobFailed, jobSucceeded, status.PastFailure{Lock: "job", InFinding: true}, time.Second, false},
		"it belongs to another lock":           {jobFailed, jobSucceeded, status.PastFailure{Lock: "other"}, time.Second, false},
		"it belongs to the lock's other job":   {jobFailed, jobFailed, status.PastFailure{Lock: "job"}, time.Second, false},
		"the finding is no failure":            {missed, jobSucceeded, status.PastFailure{Lock: "job"}, time.Second, false},
		"the check falls back on a new memory": {jobFailed, jobSucceeded, status.PastFailure{Lock: "job"}, time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(f *fleet) {
				f.shared.text = memory{Greeted: 1, Told: seconds(time.Now().Unix())}.encode()
				c.past.Ended = time.Now().Add(c.endedAfter)
				c.second.PastFailures = []status.PastFailure{c.past}
				time.Sleep(time.Minute)
				f.checkWhileChanging(c.first, c.second, func() {
					if c.readOnly {
						f.shared.lockErr = backend.ErrDenied
					}
				})
				contains(t, strings.Join(f.inbox, ""), "dlock: 1 new alarm")
			})
		})
	}
}
