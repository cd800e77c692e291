package engine

import (
	"context"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// Repair copies the records of inspected locks to the servers that lack them. It sends no request for any other lock. Each
// record gets a single try, and the first error ends the repair, since the others would probably fail too.
func (s *Service) Repair(ctx context.Context, inspected []backend.Status) error {
	for _, lock := range inspected {
		if lock.Period == nil || lock.Period.Keep == nil {
			continue
		}
		ctx, cancel := retry.WithTimeout(ctx, s.forToken().Timeout)
		err := await(ctx, retry.AbandonAfter, func(ctx context.Context) error { return lock.Period.Keep(ctx, true) })
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
