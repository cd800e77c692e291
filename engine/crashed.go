package engine

import (
	"context"
	"sync"

	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/backend/request/retry"
)

// Taken names one acquisition of a lock.
type Taken struct {
	Name  string
	Token string // in full, so that it fits no other holder
}

// freeAtOnce is the number of requests that FreeCrashed has under way.
const freeAtOnce = 4

// FreeCrashed frees the locks of a run whose dlock has died, and whose job is proven dead. The run counts as crashed. The
// result has an error, or nil, for each lock.
//
// The first lock is freed last. It gives the run its name, and its next holder may need the others without waiting.
func (s *Service) FreeCrashed(ctx context.Context, taken []Taken) []error {
	p := s.forToken()
	others, cancel := retry.WithBudget(ctx, patience.Finishing(s.Limits().Outage)+retry.QuerySilence)
	defer cancel()
	errs := make([]error, len(taken))
	var all sync.WaitGroup
	turns := make(chan struct{}, freeAtOnce)
	for i := 1; i < len(taken); i++ {
		turns <- struct{}{}
		all.Go(func() {
			errs[i] = s.free(others, taken[i], p)
			<-turns
		})
	}
	all.Wait()
	if len(taken) > 0 {
		errs[0] = s.free(ctx, taken[0], p)
	}
	return errs
}

func (s *Service) free(ctx context.Context, l Taken, p retry.Policy) error {
	err := s.query(ctx, p, func(ctx context.Context) error {
		_, err := s.b.Revoke(ctx, l.Name, l.Token, true)
		return err
	})
	return unlessLost(err) // it has expired, or dlock or an earlier try has released it
}
