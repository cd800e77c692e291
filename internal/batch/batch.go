// Package batch marks the calls that one operation makes for many locks, such as dlock forget or a try of each member of a pool.
//
// A service may read something expensive once for all of them. It may use that to describe a lock, but never to decide that
// a lock can be taken or removed, since it can be outdated.
package batch

import (
	"context"
	"sync"
)

type key struct{}

// With returns the context of a new batch.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, new(sync.Map)) }

// Share returns the first value of this type that was passed to Share in the batch of ctx. Outside a batch, it returns v.
func Share[T any](ctx context.Context, v T) T {
	values, ok := ctx.Value(key{}).(*sync.Map)
	if !ok {
		return v
	}
	first, _ := values.LoadOrStore((*T)(nil), v)
	return first.(T)
}
