package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// Step is one of the Steps. Several goroutines may use it at once.
type Step struct {
	steps   Steps
	entry   step
	idle    bool          // see Idle
	counted atomic.Uint32 // the ID of the record's Unlisted, if that includes this step

	writing sync.Mutex
	ended   bool
	writes  *writeWatch
}

// writeWatch is a store that notes whether any write through it may have taken effect.
type writeWatch struct {
	backend.PeriodStore
	mayHaveWritten bool
}

// SwapPeriod implements backend.PeriodStore.
func (w *writeWatch) SwapPeriod(ctx context.Context, name string, old backend.PeriodRecord, text []byte, keep time.Duration) (bool, error) {
	swapped, err := w.PeriodStore.SwapPeriod(ctx, name, old, text, keep)
	if !backend.Unchanged(err) { // even a conflict may leave the write on some of Redlock's servers
		w.mayHaveWritten = true
	}
	return swapped, err
}

// New returns a step that needs up to grace to stop. It sends no request.
func (s Steps) New(id uint32, grace time.Duration) *Step {
	writes := &writeWatch{PeriodStore: s.recordRef.store}
	s.recordRef.store = writes
	return &Step{steps: s, writes: writes, entry: step{Holder: s.holder, ID: id, Grace: grace}}
}

// Idle says that the step does no work, so that its end is no result for LastRun. Call it before Begin.
func (s *Step) Idle() { s.idle = true }

// Begin stores the step. seen is a record that the caller has just read, or nil. After Stop, the error is a backend.ErrRevoked.
func (s *Step) Begin(ctx context.Context, seen *backend.PeriodRecord) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.store(ctx, seen)
}

func (s *Step) store(ctx context.Context, seen *backend.PeriodRecord) error {
	err := s.storeAmong(ctx, seen, mostSteps)
	if errors.Is(err, backend.ErrInvalid) { // the starts need the room
		err = s.storeAmong(ctx, nil, 0)
	}
	if err != nil {
		s.counted.Store(0)
	}
	return err
}

func (s *Step) storeAmong(ctx context.Context, seen *backend.PeriodRecord, most int) error {
	return s.steps.update(ctx, seen, StepBudget, func(rec *record, now time.Time) error {
		if err := s.stopped(*rec); err != nil {
			return err
		}
		s.steps.makeRoom(ctx, rec)
		if !s.idle {
			rec.lastStepOf(s.entry.Holder).begin(now)
		}
		if len(rec.Steps) < most || slices.Contains(rec.Steps, s.entry) {
			rec.list(s.entry)
			s.counted.Store(0)
		} else {
			rec.Unlisted = rec.Unlisted.with(s.entry.ID, s.entry.Grace, s.steps.fence)
			s.counted.Store(uint32(rec.Unlisted.ID))
		}
		return nil
	})
}

// Check returns a backend.ErrRevoked after Stop. It stores the step again if the service or an earlier release has
// dropped it.
func (s *Step) Check(ctx context.Context) error {
	_, rec, err := s.steps.recordRef.load(ctx)
	if err = cmp.Or(err, s.stopped(rec)); err != nil {
		return err
	}
	if s.isIn(rec) || !s.writing.TryLock() {
		return nil
	}
	defer s.writing.Unlock()
	if s.ended {
		return nil
	}
	ctx, cancel := retry.WithBudget(ctx, time.Second) // the renewal waits for this
	defer cancel()
	return s.store(ctx, nil)
}

// End removes the step, whose command has ended with a result, or has never started. It keeps trying until ctx ends.
func (s *Step) End(ctx context.Context, ran *backend.Result) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.ended = true
	return s.steps.update(ctx, nil, backend.MaxTTL, func(rec *record, now time.Time) error {
		s.removeFrom(rec, now, ran)
		return nil
	})
}

func (s *Step) removeFrom(rec *record, now time.Time, ran *backend.Result) {
	if !s.idle {
		rec.lastStepOf(s.entry.Holder).end(now, ran)
	}
	rec.Steps = slices.DeleteFunc(rec.Steps, func(e step) bool { return e == s.entry })
	if s.isCounted(*rec) {
		rec.Unlisted = rec.Unlisted.without(s.entry.ID)
	}
}

func (s *Step) isIn(rec record) bool { return slices.Contains(rec.Steps, s.entry) || s.isCounted(rec) }

func (s *Step) isCounted(rec record) bool {
	return rec.Unlisted.ID != 0 && uint32(rec.Unlisted.ID) == s.counted.Load()
}

// stopped returns a backend.ErrRevoked if this step must stop.
func (s *Step) stopped(rec record) (err error) {
	for _, e := range rec.Steps {
		switch {
		case e.Holder != s.entry.Holder || e.RevokedBy == "":
		case e.ID == s.entry.ID:
			return nil
		case e.Released:
			err = &backend.ServiceError{Msg: fmt.Sprintf("%.200q is releasing the lock", e.RevokedBy), Kind: backend.ErrRevoked, Err: backend.ErrRevoked}
		default:
			err = backend.RevokedBy(e.RevokedBy)
		}
	}
	return err
}
