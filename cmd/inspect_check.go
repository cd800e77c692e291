package cmd

import (
	"fmt"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/cmd/internal/show/terminal"
	"github.com/dlock/dlock/internal/locks/owner"
)

// secondLook is the pause before dlock inspect --check confirms its findings. A service does not read a lock and its
// starts at one moment, so a job that is just starting or ending can look crashed.
const secondLook = 500 * time.Millisecond

// checkTwice returns what needs attention in the first report, if the next one agrees.
func (a *app) checkTwice(first status.Report, next func() status.Report) status.Checked {
	checked := first.Check(a.settings.next)
	if len(checked.Findings) == 0 {
		return checked
	}
	time.Sleep(secondLook)
	if second := next(); second.Err == nil {
		again := second.Check(a.settings.next)
		still := map[string]bool{}
		for _, f := range again.Findings {
			if f.Kind != status.OtherZone { // it lasts for days, and confirms nothing else
				still[f.Lock] = true
			}
		}
		checked.Findings = slices.DeleteFunc(checked.Findings, func(f status.Finding) bool { return !still[f.Lock] && f.Kind != status.OtherZone })
		checked.Jobs = again.Jobs
		checked.GoodRuns = again.GoodRuns
	}
	return checked
}

// checkHealth prints the findings and their hints.
func (a *app) checkHealth(o *inspectOptions, first status.Report, next func() status.Report) error {
	checked := a.checkTwice(first, next).With(a.lintHost(o))
	if none, ok := nothingToWatch(first, checked); ok && !o.quiet {
		a.ui.Warn("", "%s", none.Text)
		a.ui.FollowUp(none.Hints.Other)
	}
	if len(checked.Findings) == 0 {
		return nil
	}
	if !o.quiet {
		if err := status.WriteFindings(a.stdout, terminal.ScreenOf(a.stdout), checked.Findings); err != nil {
			return err
		}
		for _, hint := range status.HintsOf(checked.Findings) {
			a.ui.FollowUp(hint)
		}
	}
	return &exitError{code: 1}
}

// nothingToWatch keeps a check in the wrong place from looking like a healthy one.
func nothingToWatch(r status.Report, checked status.Checked) (status.Finding, bool) {
	if r.Named || len(checked.Jobs) > 0 {
		return status.Finding{}, false
	}
	namespace := "the default namespace"
	if r.Namespace != "" {
		namespace = fmt.Sprintf("the namespace %q", r.Namespace)
	}
	return status.Finding{
		Kind: status.NoJob,
		Text: fmt.Sprintf("no job to watch: %s has no --cron or --once-per jobs in %s for the user %s",
			status.DescribeService(r.Service), namespace, owner.Self(backend.Run, nil, "").User),
		Hints: status.Hints{Other: "dlock learns about a job when it first runs. If yours has already run, " +
			"this check may be using a different lock service, database, namespace or user"},
	}, true
}
