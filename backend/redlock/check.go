package redlock

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// Check checks the settings of each server, and how many of the servers may fail.
func (b *Backend) Check(ctx context.Context, _ time.Duration) []backend.Check {
	var down []string
	var checks []backend.Check
	r := send(b, b.servers, retry.LongTimeout, func(ctx context.Context, s *server) ([]backend.Check, error) {
		found := s.Settings(ctx)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) || !s.Connected() {
			return nil, &backend.ServiceError{Msg: s.Address() + " does not answer", Kind: backend.ErrNoAnswer}
		}
		for i := range found {
			if hint := &found[i].Hint; strings.Contains(*hint, "redis+") || strings.Contains(*hint, "?replicas") {
				// Redlock has no such URLs.
				*hint = "use independent servers that have no replicas and aren't part of a cluster" + backend.MovesLocks
			}
		}
		return found, nil
	})
	for _, a := range collect(ctx, b, reportLimit, r) {
		checks = append(checks, a.value...)
		if a.err != nil {
			down = append(down, a.Address())
		}
	}
	return append([]backend.Check{b.serversCheck(down)}, checks...)
}

// restartHint keeps a server that has forgotten a held lock from granting it again.
const restartHint = "start them, but if one has lost its data, keep it down for the longest TTL in use first"

func (b *Backend) serversCheck(down []string) backend.Check {
	const check = "servers"
	n, spare := len(b.servers), len(b.servers)-b.majority()
	switch {
	case len(down) > spare:
		return backend.Problem(check, backend.Fail, restartHint, "%d of %d do not answer: %q. A lock needs %d", len(down), n, down, b.majority())
	case len(down) > 0:
		return backend.Problem(check, backend.Warn, restartHint, "%d of %d do not answer: %q. At most %d may fail", len(down), n, down, spare)
	case n%2 == 0:
		return backend.Problem(check, backend.Warn, "use an odd number of servers, and change the URL on all hosts while no job is running",
			"%d servers tolerate no more failures than %d", n, n-1)
	}
	return backend.Good(check, "%d servers, of which %d may fail", n, spare)
}
