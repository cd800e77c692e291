package cmd

import (
	"context"
	"errors"

	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/internal/locks"
	"github.com/dlock/dlock/runner"
)

// noteUnfound is noteUnstarted before the lock service is open. It stores no name that is a misplaced URL, since that may
// contain a password.
func (a *app) noteUnfound(o *runOptions, cause error) {
	if !o.oncePer.set() || services.Find(o.name) != nil {
		return
	}
	service, _, err := a.service()
	if err != nil {
		return // the command's error comes first
	}
	defer service.Close()
	if plan, err := o.plan(a.settings, service.Limits()); err == nil {
		a.noteUnstarted(service, plan, cause)
	}
}

// noteUnstarted stores that the command of a periodic job could not be started, if cause says so. Many crontabs discard the message.
func (a *app) noteUnstarted(service *locks.Service, plan locks.Plan, cause error) {
	start, ok := errors.AsType[*runner.StartError](cause)
	if !ok || !plan.Periodic() {
		return
	}
	if err := service.Unstarted(context.Background(), plan, start.Code); err != nil {
		a.ui.Advise(plan.Requests[0].Name, "this start could not be recorded for dlock inspect --check: %v", err)
	}
}
