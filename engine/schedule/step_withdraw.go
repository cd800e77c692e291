package schedule

import (
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
)

// Withdraw is End for a step whose command has not started, often because the service refuses writes. If the step isn't in
// the record, the write merely makes a delayed one of Begin fail. That is worth waiting out silence, but no more than
// StepBudget of refusals.
func (s *Step) Withdraw(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if !s.writes.mayHaveWritten {
		return nil
	}
	steps := s.steps
	limit := &refusalLimit{PeriodStore: steps.recordRef.store}
	steps.recordRef.store = limit
	err := steps.update(ctx, nil, backend.MaxTTL, func(rec *record, now time.Time) error {
		if s.isIn(*rec) {
			s.removeFrom(rec, now, nil)
			limit.reset()
		}
		return nil
	})
	if errors.Is(err, errKeepsRefusing) {
		return nil
	}
	return err
}

var errKeepsRefusing = errors.New("the service keeps refusing writes")

// refusalLimit is a store that returns errKeepsRefusing once the service has answered reads but refused writes for StepBudget.
type refusalLimit struct {
	backend.PeriodStore
	refusedSince time.Time
}

func (l *refusalLimit) reset() { l.refusedSince = time.Time{} }

// LoadPeriod implements backend.PeriodStore.
func (l *refusalLimit) LoadPeriod(ctx context.Context, name string) (backend.PeriodRecord, error) {
	rec, err := l.PeriodStore.LoadPeriod(ctx, name)
	if err != nil {
		l.reset()
	}
	return rec, err
}

// SwapPeriod implements backend.PeriodStore.
func (l *refusalLimit) SwapPeriod(ctx context.Context, name string, old backend.PeriodRecord, text []byte, keep time.Duration) (bool, error) {
	swapped, err := l.PeriodStore.SwapPeriod(ctx, name, old, text, keep)
	refused := err != nil && !errors.Is(err, backend.ErrNoAnswer) && ctx.Err() == nil
	switch {
	case !refused:
		l.reset()
	case l.refusedSince.IsZero():
		l.refusedSince = time.Now()
	case time.Since(l.refusedSince) >= StepBudget:
		return false, errKeepsRefusing
	}
	return swapped, err
}
