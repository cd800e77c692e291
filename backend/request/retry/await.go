package retry

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/dlock/dlock/backend"
)

// AbandonAfter is how long a request may ignore the end of its context.
const AbandonAfter = time.Second

// Await returns the result of a request that should end with ctx. If the request still runs a delay after that, for
// example on a file system that hangs, Await abandons it and returns backend.ErrNoAnswer. A panic of the request
// continues in the caller, which can then stop its command.
func Await[T any](ctx context.Context, delay time.Duration, request func() (T, error)) (none T, _ error) {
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
		case <-time.After(delay):
			return none, &backend.ServiceError{Msg: backend.ErrNoAnswer.Error(), Kind: backend.ErrNoAnswer, Err: context.Cause(ctx)}
		}
	}
	if panicked != "" {
		panic(panicked)
	}
	return value, err
}
