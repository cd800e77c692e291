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

// checkHealth prints what needs attention in the first report, if the next one agrees.
func (a *app) checkHealth(o *inspectOptions, first status.Report, next func() status.Report) error {
	if !first.Named && !o.quiet && !first.HasJobs() {
		a.warnNothingToWatch(first)
	}
	found := first.Check()
	if len(found) == 0 {
		return nil
	}
	time.Sleep(secondLook)
	if second := next(); second.Err == nil {
		still := map[string]bool{}
		for _, f := range second.Check() {
			still[f.Lock] = true
		}
		found = slices.DeleteFunc(found, func(f status.Finding) bool { return !still[f.Lock] })
	}
	if len(found) == 0 {
		return nil
	}
	if !o.quiet {
		if err := status.WriteFindings(a.stdout, terminal.ScreenOf(a.stdout), found); err != nil {
			return err
		}
		a.hintEditedSchedule(found)
	}
	return &exitError{code: 1}
}

// warnNothingToWatch keeps a check in the wrong place from looking like a healthy one.
func (a *app) warnNothingToWatch(r status.Report) {
	namespace := "the default namespace"
	if r.Namespace != "" {
		namespace = fmt.Sprintf("the namespace %q", r.Namespace)
	}
	a.ui.Warn("", "no job to watch: %s has none with --cron or --once-per in %s for the user %s",
		status.DescribeService(r.Service), namespace, owner.Self(backend.Run, nil, "").User)
	a.ui.FollowUp("run the check as the user of the jobs, and with their lock service. A new job appears at its first start")
}

func (a *app) hintEditedSchedule(found []status.Finding) {
	if i := slices.IndexFunc(found, func(f status.Finding) bool { return f.Absent }); i >= 0 {
		a.ui.FollowUp("if you have changed the schedule, run the line with the new --cron once by hand, which stores it. If you have removed the job: " +
			a.settings.next("forget", found[i].Lock))
	}
}
