package engine

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

func TestRequestsOutlastABriefOutage(t *testing.T) {
	for name, c := range map[string]struct {
		outlasts time.Duration
		request  func(ctx context.Context, s *Service, token string) error
	}{
		"release": {patience.Finishing(0), func(ctx context.Context, s *Service, token string) error {
			return s.Release(ctx, "j", token, StepProgress{})
		}},
		"renew": {patience.Finishing(0), func(ctx context.Context, s *Service, token string) error {
			_, err := s.Renew(ctx, "j", token, 0)
			return err
		}},
		"revoke": {patience.Finishing(0), func(ctx context.Context, s *Service, token string) error {
			_, err := s.Revoke(ctx, "j", Revocation{Prefix: token})
			return err
		}},
		"step": {patience.Finishing(0), func(ctx context.Context, s *Service, token string) error {
			l, err := takeFirst(ctx, s, stepPlan(token, 1))
			Undo([]Lock{l})
			return err
		}},
		"inspect": {patience.Reading, func(ctx context.Context, s *Service, _ string) error {
			_, err := s.Inspect(ctx)
			return err
		}},
		"forget": {patience.Reading, func(ctx context.Context, s *Service, _ string) error {
			_, err := s.Forget(ctx, "other", Selection{})
			return err
		}},
	} {
		for _, outage := range []time.Duration{c.outlasts, c.outlasts + 2*time.Second} {
			virtualtime.Test(t, func(t *testing.T) {
				s, link := connect(new(memorytest.Server))
				token, told := acquireToken(t, s, backend.Exclusive), 0
				s.OnRetry = func(error, time.Duration) { told++ }
				link.cut(outage - time.Millisecond)
				err := c.request(t.Context(), s, token)
				if survived := outage == c.outlasts; survived && err != nil || !survived && !errors.Is(err, errRefused) || told != 1 {
					t.Errorf("%s in an outage of %v: %v, after %d lines", name, outage, err, told)
				}
			})
		}
	}
}

// A slow service is not down. Each try gets more time than the one before.
func TestSlowService(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s, _ := connect(new(memorytest.Server))
		err := s.query(t.Context(), s.forToken(), func(ctx context.Context) error {
			select {
			case <-time.After(18 * time.Second):
				return nil
			case <-ctx.Done():
				return backend.ErrNoAnswer
			}
		})
		check(t, err)
	})
}

// The keeper of a script listens under the token, so it must learn of each one before the service does.
func TestEachTokenIsAnnounced(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s, _ := connect(new(memorytest.Server))
		holder := take(t, s, request(1, backend.Run))
		var announced []string
		attempt := ask(t, s, request(2, backend.Run), acquire.Options{OnToken: func(token string) { announced = append(announced, token) }})
		if _, err := attempt.Take(cancelAfter(t, time.Second)); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		check(t, holder.Release(t.Context(), nil))
		taken, err := attempt.Take(t.Context())
		check(t, err)
		defer Undo(taken)
		if len(announced) != 2 || announced[0] == announced[1] || announced[1] != taken[0].Grant().Token {
			t.Errorf("announced %v, granted %s", announced, taken[0].Grant().Token)
		}
	})
}

func cancelAfter(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(d, cancel)
	return ctx
}
