// Package stepgrace tells Backend.Attach that a command will run under the detached lock. A service that can drop a lock
// before the end of its lease must then keep others out until that command is dead.
package stepgrace

import (
	"context"
	"time"
)

type key struct{}

// With returns a context for the Attach of a step whose command gets grace between SIGTERM and SIGKILL.
func With(ctx context.Context, grace time.Duration) context.Context {
	return context.WithValue(ctx, key{}, grace)
}

// From returns the grace period that With has set. It reports false if no command will run.
func From(ctx context.Context) (grace time.Duration, isStep bool) {
	grace, isStep = ctx.Value(key{}).(time.Duration)
	return grace, isStep
}
