package redlock

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/internal/limited"
)

//go:embed lua/*.lua
var luaFiles embed.FS

var lockScript = rediscommon.NewScript(luaFiles, "state leases take period lock")

// server is one of the Redis servers.
type server struct {
	*redis.Node
	index    int
	addr     string         // under which package retry knows it
	pending  sync.WaitGroup // requests, including those that nobody waits for
	reported sync.Once      // the first failure
}

// errBusy means that another token has the lock on a server.
var errBusy = errors.New("busy")

// sameServerError means that a server received one request twice.
type sameServerError struct{ other int } // index of its other name

// Error returns a message without the names.
func (*sameServerError) Error() string { return "the server is in the list twice" }

// run runs an operation of the script.
func (s *server) run(ctx context.Context, keys []string, operation string, args ...any) (redis.Reply, error) {
	reply, err := s.Run(ctx, lockScript(), keys, append([]any{operation}, args...)...)
	if err != nil {
		return nil, err
	}
	return reply, s.refusal(keys[keyLock], reply)
}

// refusal returns the error for an answer about the lock with this key, or nil if the operation was done.
func (s *server) refusal(key string, reply redis.Reply) error {
	unreadable := func(why string) error {
		msg := fmt.Sprintf("%s: %s or a key beside it %s", s.Address(), key, why)
		return &backend.ServiceError{Msg: msg, Kind: backend.ErrUnavailable, Final: true, Unchanged: true}
	}
	switch o := decodeOutcome(reply); o.status {
	case "done":
		return nil
	case "busy":
		return errBusy
	case "lost":
		return o.loss.On(s.Address())
	case "revoked":
		return backend.RevokedBy(o.revoker)
	case "twice":
		return &sameServerError{o.otherServer}
	case "newer":
		return backend.NewerFormat("the lock on "+s.Address(), o.format, rediscommon.Format)
	case "large":
		return unreadable("is " + limited.TooLarge(limited.Record).Error())
	case "unreadable":
		return unreadable("holds something other than a lock")
	default:
		return &backend.ServiceError{Msg: fmt.Sprintf("%s refused a request as %q", s.Address(), o.status), Kind: backend.ErrUnavailable}
	}
}

// majority returns how many servers must agree.
func (b *Backend) majority() int { return len(b.servers)/2 + 1 }

// veto returns how many servers must refuse or fail so that no majority can agree.
func (b *Backend) veto() int { return len(b.servers) - b.majority() + 1 }

// report prints the first failure of each server with --verbose.
func (b *Backend) report(s *server, err error) {
	failed := errors.Is(err, backend.ErrUnavailable) || errors.Is(err, backend.ErrDenied) || errors.Is(err, backend.ErrUnsupported)
	if failed && b.life.Err() == nil {
		s.reported.Do(func() { b.opts.Detail("going on without one of the servers: " + err.Error()) })
	}
}

// agreed returns the values of the servers that agreed. The error is nil if they are a majority.
func agreed[T any](b *Backend, answers []answer[T]) (values []T, err error) {
	var errs []error
	for _, a := range answers {
		if a.err == nil {
			values = append(values, a.value)
		} else {
			errs = append(errs, a.err)
		}
	}
	if len(values) < b.majority() {
		err = b.refusal(errs)
	}
	return values, err
}

// refusal returns the error to report if too few servers agreed for a majority. A lock is lost only if enough
// servers say so: a server that refuses a password knows nothing about the lock.
func (b *Backend) refusal(errs []error) error {
	var lost, refused, failed []error
	for _, err := range errs {
		switch {
		case errors.Is(err, backend.ErrRevoked):
			return err
		case errors.Is(err, backend.ErrLost):
			lost = append(lost, err)
		case backend.Retryable(err):
			failed = append(failed, err)
		default:
			refused = append(refused, err)
		}
	}
	switch {
	case len(lost) >= b.veto():
		return lost[0]
	case len(refused) > 0 && len(lost)+len(refused) >= b.veto():
		return refused[0]
	}
	return b.unavailable(errs, len(failed))
}

// unavailable returns the error for too many servers that fail or refuse, each for its own reason.
func (b *Backend) unavailable(errs []error, failed int) error {
	e := &backend.ServiceError{Msg: fmt.Sprintf("%d of the %d servers do not work", failed, len(b.servers)), Kind: backend.ErrNoAnswer}
	if n := len(errs) - failed; n > 0 {
		e.Msg += fmt.Sprintf(" and %d refuse", n)
	}
	var reasons []string
	for _, err := range errs {
		reasons = append(reasons, err.Error())
		if !errors.Is(err, backend.ErrNoAnswer) {
			e.Kind = backend.ErrUnavailable
		}
	}
	slices.Sort(reasons)
	e.Msg += ", and a lock needs a majority: " + strings.Join(reasons, "; ")
	return e
}
