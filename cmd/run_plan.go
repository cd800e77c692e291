package cmd

import (
	"cmp"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/ui"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/engine/owner"
)

// plan describes the locks of dlock run.
func (o *runOptions) plan(s settings, limits backend.Limits) (engine.Plan, error) {
	if o.token.value != "" {
		return o.stepPlan(s, limits)
	}
	p, err := o.jobOptions.plan(s, limits, owner.Self(backend.Run, o.command, o.reason))
	add := func(names []string, kind backend.Kind) {
		for _, name := range names {
			req := p.Requests[0]
			req.Name = name
			req.Owner.Sequence = "" // the numbers belong to the lock NAME
			req.Mode = backend.Mode{Kind: kind}
			p.Requests = append(p.Requests, req)
		}
	}
	add(o.also, backend.Exclusive)
	add(o.alsoShared, backend.Shared)
	p.Reentrant = o.reentrant
	p.Command = o.command
	p.Schedule = o.oncePer.options
	p.LockToSkip = o.report.file != "" || o.report.to != nil
	p.MinHold = time.Duration(o.minHold)
	return p, cmp.Or(o.checkLocks(limits), err)
}

// stepPlan describes a run under the lock of a token.
func (o *runOptions) stepPlan(s settings, limits backend.Limits) (p engine.Plan, err error) {
	p.Requests = []backend.Request{{Name: o.name, Grace: time.Duration(o.grace)}}
	p.Token = o.token.value
	p.Step.Inner = o.token.inner
	p.Step.Idle = keepsJobLock(o.token.value)
	if !o.reentrant { // its --ttl is meant only for a new lock
		p.Step.TTL, err = s.changedTTL(o.ttl, o.grace, limits)
	}
	return p, err
}

// withStepWarnings returns a step that warns if the service does not learn of its start or its end.
func withStepWarnings(step engine.Step, u *ui.Printer, name string) engine.Step {
	step.Unlisted = func(why error) {
		u.Warn(name, "dlock release will not wait for this step, since it cannot be stored: %v", why)
	}
	step.StillListed = func(why error) {
		u.Warn(name, "the end of this step could not be recorded, so it counts as running until dlock release: %v", why)
	}
	return step
}
