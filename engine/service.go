// Package engine has the rules that all lock services share, between the two front ends and the services. Service covers
// time limits and retries, the tokens, the steps under a token, and the conditions for removing a lock.
//
// Neither it nor its subpackages are an API, and they change without notice. Programs use package lock.
package engine

import (
	"cmp"
	"context"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/backend/request/patience"
)

// closeLimit is how long a lock service may delay the exit.
const closeLimit = 3 * time.Second

// Service is a lock service, with the rules above it. Several goroutines may use it at once.
type Service struct {
	b        backend.Backend
	cleanups cleanup.Group

	// Outage may be set before the first request. Taking, keeping and releasing locks then outlast an outage this long.
	Outage time.Duration
	// OnRetry may be set before the first request. It is called once for a request that has failed for two seconds.
	// limit is how long all its attempts may take.
	OnRetry func(err error, limit time.Duration)
}

// Open returns the Service of a backend. It sends no request.
func Open(b backend.Backend) *Service { return &Service{b: b} }

// Backend returns the backend, for code that examines the service itself.
func (s *Service) Backend() backend.Backend { return s.b }

// Limits returns what the service can do. It sends no request.
func (s *Service) Limits() backend.Limits {
	limits := s.b.Limits()
	limits.Outage = cmp.Or(s.Outage, limits.Outage)
	return limits
}

// withCleanup returns the context for taking locks. Giving them back then has the patience of a release.
func (s *Service) withCleanup(ctx context.Context) context.Context {
	return cleanup.With(ctx, cleanup.Scope{Group: &s.cleanups, Outage: patience.Finishing(s.Limits().Outage)})
}

// AwaitCleanup waits for the withdrawals and the calls of Undo that continue in the background, and cancels them when
// ctx ends. It returns the requests that may still hold their locks.
func (s *Service) AwaitCleanup(ctx context.Context) []cleanup.Leftover { return s.cleanups.Wait(ctx) }

// Lifetime returns how long a request that AwaitCleanup has returned can keep others out.
func (s *Service) Lifetime(req cleanup.Leftover) time.Duration {
	if limits := s.b.Limits(); limits.DoublesTTL { // Consul's lock-delay follows
		return limits.Stretch()*req.TTL + limits.MaxLease
	}
	return req.TTL
}

// Close closes the connections, which may be stuck in a request that was abandoned.
func (s *Service) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeLimit)
	defer cancel()
	_ = await(ctx, 0, func(context.Context) error { return s.b.Close() })
}
