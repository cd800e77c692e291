package alarm

import (
	"context"
	"strings"
	"testing"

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
