package backend

import (
	"context"
	"time"
)

// These values reach a service through the context, because few services need them. Each applies to a single call.
type (
	precheckKey  struct{}
	trialKey     struct{}
	stepGraceKey struct{}
)

// WithPrecheck marks the calls of Backend.Inspect that a run makes just before it asks for the lock. They may report a hidden
// lock as free.
//
// Some services answer as if a lock were free when the user may not see it, and only a second request shows the difference.
// A run can do without that request, since the service refuses its attempt to take the lock.
func WithPrecheck(ctx context.Context) context.Context {
	return context.WithValue(ctx, precheckKey{}, true)
}

// IsPrecheck reports whether ctx comes from WithPrecheck.
func IsPrecheck(ctx context.Context) bool { return ctx.Value(precheckKey{}) != nil }

// WithTrial returns a context in which Backend.Inspect returns a *Veto if the test lock of dlock doctor would harm the server's
// other clients. Jobs never ask, so the requests that it takes to find out cost them nothing.
func WithTrial(ctx context.Context) context.Context { return context.WithValue(ctx, trialKey{}, true) }

// IsTrial reports whether ctx comes from WithTrial.
func IsTrial(ctx context.Context) bool { return ctx.Value(trialKey{}) != nil }

// Veto is the answer of a service that works, but must not be tested.
type Veto struct{ Reason, Hint string }

func (v *Veto) Error() string { return v.Reason }

// WithStepGrace tells Backend.Attach that a command will run under the detached lock, with grace between SIGTERM and SIGKILL.
// A service that can drop a lock before the end of its lease must then keep others out until that command is dead.
func WithStepGrace(ctx context.Context, grace time.Duration) context.Context {
	return context.WithValue(ctx, stepGraceKey{}, grace)
}

// StepGrace returns the grace period that WithStepGrace has set. It reports false if no command will run.
func StepGrace(ctx context.Context) (grace time.Duration, isStep bool) {
	grace, isStep = ctx.Value(stepGraceKey{}).(time.Duration)
	return grace, isStep
}
