package rediscommon

import "context"

type listenerKey struct{}

// Listen returns a context whose requests call heard after each answer, including those on a new connection. heard must not block.
func Listen(ctx context.Context, heard func()) context.Context {
	return context.WithValue(ctx, listenerKey{}, heard)
}

// Heard calls the function of Listen, if there is one.
func Heard(ctx context.Context) {
	if heard, ok := ctx.Value(listenerKey{}).(func()); ok {
		heard()
	}
}
