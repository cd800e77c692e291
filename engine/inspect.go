package engine

import (
	"cmp"
	"context"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/schedule"
)

// Inspect is Backend.Inspect, but outlasts a brief outage.
func (s *Service) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	return s.inspectWith(ctx, patience.Reading, names)
}

// InspectPatiently is Inspect, but outlasts the same outage as the jobs.
func (s *Service) InspectPatiently(ctx context.Context, names ...string) ([]backend.Status, error) {
	return s.inspectWith(ctx, patience.Finishing(s.Limits().Outage), names)
}

func (s *Service) inspectWith(ctx context.Context, outage time.Duration, names []string) ([]backend.Status, error) {
	p := s.outlasting(outage)
	if len(names) != 1 {
		p = p.ForList()
	}
	return fetch(ctx, s, p, func(ctx context.Context) ([]backend.Status, error) { return s.InspectOnce(ctx, names...) })
}

// InspectOnce is Inspect with a single try, for a caller that asks again or can do without the answer.
func (s *Service) InspectOnce(ctx context.Context, names ...string) ([]backend.Status, error) {
	ctx, cancel := retry.WithTimeout(ctx, retry.QuerySilence)
	defer cancel()
	list, err := s.inspect(ctx, names...)
	s.nameMembers(ctx, list, len(names) == 0)
	for i := range list {
		list[i].Last = schedule.LastRun(list[i])
	}
	return list, err
}

func (s *Service) inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	return retry.Await(ctx, retry.AbandonAfter, func() ([]backend.Status, error) { return s.b.Inspect(ctx, names...) })
}

// Holders returns the holders of a lock for a message, after a single short try.
func (s *Service) Holders(ctx context.Context, name string) ([]backend.Holder, error) {
	ctx, cancel := retry.WithTimeout(ctx, retry.LongTimeout)
	defer cancel()
	st, err := acquire.Inspect(ctx, s.b, name)
	return st.Holders, err
}

// Status returns the state of a lock that the caller is about to change. It has Err if the holders are unknown.
func (s *Service) Status(ctx context.Context, name string) (backend.Status, error) {
	return s.statusWith(ctx, s.forToken(), name)
}

func (s *Service) statusWith(ctx context.Context, p retry.Policy, name string) (backend.Status, error) {
	return fetch(ctx, s, p, func(ctx context.Context) (backend.Status, error) { return s.inspectOne(ctx, name) })
}

func (s *Service) inspectOne(ctx context.Context, name string) (backend.Status, error) {
	list, err := s.b.Inspect(ctx, name)
	if err != nil || len(list) != 1 {
		return backend.Status{Name: name}, err
	}
	return list[0], nil
}

// holderOf returns the holder with this token after a single try, or ErrLost.
func (s *Service) holderOf(ctx context.Context, name, token string) (backend.Holder, error) {
	st, err := acquire.Inspect(ctx, s.b, name)
	if err != nil {
		return backend.Holder{}, err
	}
	return holderIn(st, token)
}

// holderIn returns the holder with this token, or ErrLost. What --min-hold has kept belongs to no token.
func holderIn(st backend.Status, token string) (backend.Holder, error) {
	for _, h := range st.Holders {
		if h.Token == token && !h.Owner.MinHold {
			return h, nil
		}
	}
	return backend.Holder{}, cmp.Or(st.Err, backend.ErrLost)
}
