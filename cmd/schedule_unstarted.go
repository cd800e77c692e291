package cmd

import (
	"errors"

	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/cmd/internal/mistakes"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/runner"
)

// unfound explains an error of runner.Find, and stores it for the check.
func (a *app) unfound(o *runOptions, line mistakes.Run, cause error) error {
	start, ok := errors.AsType[*runner.StartError](cause)
	if !ok {
		return cause
	}
	mistake := line.NotFound(start)
	a.noteUnfound(o, cause, mistake.NameInDoubt)
	return a.loggedAs(describeStartError(start), mistake)
}

// noteUnfound is noteUnstarted before the lock service is open. It stores no name that is a misplaced URL, since that may
// contain a password.
func (a *app) noteUnfound(o *runOptions, cause error, nameInDoubt bool) {
	if (!o.oncePer.set() && o.token.value == "") || services.Find(o.name) != nil {
		return
	}
	service, _, err := a.service()
	if err != nil {
		return // the command's error comes first
	}
	defer service.Close()
	if plan, err := o.plan(a.settings, service.Limits()); err == nil {
		a.noteUnstarted(service, plan, cause, nameInDoubt)
	}
}

// noteUnstarted stores that the command of a periodic job or a step could not be started, if cause says so. Many crontabs discard the message.
func (a *app) noteUnstarted(service *engine.Service, plan engine.Plan, cause error, nameInDoubt bool) {
	start, ok := errors.AsType[*runner.StartError](cause)
	if !ok || (!plan.Periodic() && plan.Token == "") {
		return
	}
	cleanupCtx, stop := interrupt.CleanupContext()
	defer stop()
	if err := service.Unstarted(cleanupCtx, plan, start.Code, nameInDoubt); err != nil {
		a.ui.Advise(plan.Requests[0].Name, "this start could not be recorded for dlock inspect --check: %v", err)
	}
}
