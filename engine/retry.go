package engine

import (
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/backend/request/retry"
)

// outlasting returns the policy of a request for one lock that outlasts this outage.
func (s *Service) outlasting(outage time.Duration) retry.Policy {
	limits := s.Limits()
	return retry.Query(outage, limits.Login+limits.Connect)
}

// forToken returns the policy of a request with a token. Giving up would block or lose a lock.
func (s *Service) forToken() retry.Policy { return s.outlasting(patience.Finishing(s.Limits().Outage)) }

// fetch sends a request until it succeeds or the policy gives up. It ends in time even if the request doesn't.
func fetch[T any](ctx context.Context, s *Service, p retry.Policy, request func(context.Context) (T, error)) (result T, err error) {
	ctx, cancel := retry.WithBudget(ctx, p.QueryBudget())
	defer cancel()
	const worthALine = 2 * time.Second
	began, told := time.Now(), s.OnRetry == nil
	var failure error
	var timedOut bool
	p.OnFailure = func(err error) { failure = err }
	err = retry.Do(ctx, p, func(ctx context.Context) error {
		if failure != nil && !told && time.Since(began) >= worthALine {
			told = true
			s.OnRetry(failure, p.QueryLimit(timedOut))
		}
		value, err := retry.Await(ctx, retry.AbandonAfter, func() (T, error) { return request(ctx) })
		timedOut = ctx.Err() != nil
		if err == nil {
			result = value
		} else if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil && !errors.Is(err, backend.ErrUnavailable) {
			return &backend.ServiceError{Msg: err.Error(), Kind: backend.ErrNoAnswer, Err: err}
		}
		return err
	})
	return result, err
}

// query is fetch for a request without a result.
func (s *Service) query(ctx context.Context, p retry.Policy, request func(context.Context) error) error {
	_, err := fetch(ctx, s, p, func(ctx context.Context) (struct{}, error) { return struct{}{}, request(ctx) })
	return err
}

// await calls request, and abandons it a delay after the end of ctx.
func await(ctx context.Context, delay time.Duration, request func(context.Context) error) error {
	_, err := retry.Await(ctx, delay, func() (struct{}, error) { return struct{}{}, request(ctx) })
	return err
}
