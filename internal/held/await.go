package held

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/dlock/dlock/backend"
)

// Await returns the result of a request that should end with ctx. If the request still runs overtime after that, for
// example on a file system that hangs, Await abandons it and returns backend.ErrNoAnswer. A panic of the request
// continues in the caller, which can then stop its command.
func Await[T any](ctx context.Context, overtime time.Duration, request func() (T, error)) (none T, _ error) {
	var (
		value    T
		err      error
		panicked string
		done     = make(chan struct{})
	)
	go func() {
		defer close(done)
		defer func() {
			if r := recover(); r != nil {
				panicked = fmt.Sprintf("%v\n%s", r, debug.Stack())
			}
		}()
		value, err = request()
	}()
	select {
	case <-done:
	case <-ctx.Done():
		select {
		case <-done:
		case <-time.After(overtime):
			return none, &backend.ServiceError{Msg: backend.ErrNoAnswer.Error(), Kind: backend.ErrNoAnswer, Err: context.Cause(ctx)}
		}
	}
	if panicked != "" {
		panic(panicked)
	}
	return value, err
}
