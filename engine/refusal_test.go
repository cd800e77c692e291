package engine

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/calendar"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// The step itself gives up after about 20 seconds.
func TestStepThatCannotStartCleansUpOnlyWhatItMayHaveStored(t *testing.T) {
	const outage = 35 * time.Second
	for name, c := range map[string]struct {
		firstWrite error
		stored     bool
		cleanup    time.Duration
	}{
		"refused":            {firstWrite: errRefused},
		"the write is lost":  {firstWrite: backend.ErrNoAnswer, cleanup: schedule.StepBudget},
		"its answer is lost": {firstWrite: backend.ErrNoAnswer, stored: true, cleanup: outage},
		"stored":             {stored: true, cleanup: outage},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				server := new(memorytest.Server)
				j := newJob(t, server, backend.Exclusive)
				check(t, j.begin().Release(t.Context(), nil)) // so that the record exists
				over, first := time.Now().Add(outage-2*time.Second), true
				server.Fail = func(after bool) error {
					switch {
					case first && after == c.stored:
						first = false
						return c.firstWrite
					case first, time.Now().After(over):
						return nil
					}
					return errRefused
				}
				if _, err := j.borrow(7); !errors.Is(err, backend.ErrUnavailable) {
					t.Fatalf("the step got %v", err)
				}
				failed := time.Now()
				j.service.AwaitCleanup(t.Context())
				if took := time.Since(failed); took > c.cleanup {
					t.Errorf("the cleanup took %v", took)
				}
				time.Sleep(time.Until(over) + time.Second)
				j.end(false, 0, false)
			})
		})
	}
}

// refusedReads answers each read of the record with an error, as a replica does.
type refusedReads struct{ fullBackend }

func (refusedReads) LoadPeriod(ctx context.Context, _ string) (backend.PeriodRecord, error) {
	retry.Sent(ctx, "replica").Answered()
	return backend.PeriodRecord{}, errRefused
}

func TestRefusalsDoNotDelayACommandThatCannotStart(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s := Open(refusedReads{new(memorytest.Server).Open("").(fullBackend)})
		plan := Plan{Requests: []backend.Request{longRequest()}, Schedule: schedule.Options{Period: calendar.Every(time.Hour)}}
		began := time.Now()
		if err := s.Unstarted(t.Context(), plan, 127, false); !errors.Is(err, errRefused) || time.Since(began) > 8*time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}
