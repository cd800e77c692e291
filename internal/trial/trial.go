// Package trial lets a lock service veto the test lock of dlock doctor, if that lock would harm the server's other clients.
//
// Jobs never ask, so the requests that it takes to find out cost them nothing.
package trial

import "context"

type key struct{}

// With returns a context in which Backend.Inspect returns a *Veto if no test lock may follow.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether ctx comes from With.
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }

// Veto is the answer of a service that works, but must not be tested.
type Veto struct{ Reason, Hint string }

func (v *Veto) Error() string { return v.Reason }
