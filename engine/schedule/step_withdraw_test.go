package schedule

import (
	"context"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// delayedWrite is a store whose first write stays unanswered, and only arrives with deliver.
type delayedWrite struct {
	backend.PeriodStore
	giveUp  func()
	deliver func() (bool, error)
}

func (d *delayedWrite) SwapPeriod(ctx context.Context, name string, old backend.PeriodRecord, text []byte, keep time.Duration) (bool, error) {
	swap := func() (bool, error) {
		return d.PeriodStore.SwapPeriod(context.WithoutCancel(ctx), name, old, text, keep)
	}
	if d.deliver != nil {
		return swap()
	}
	d.deliver = swap
	d.giveUp()
	return false, backend.ErrNoAnswer
}

func TestDelayedBeginCannotCreateTheRecord(t *testing.T) {
	end := func(s *Step, ctx context.Context) error { return s.End(ctx, nil) }
	for what, finish := range map[string]func(*Step, context.Context) error{"Withdraw": (*Step).Withdraw, "End": end} {
		ctx, cancel := context.WithCancel(t.Context())
		store := &delayedWrite{PeriodStore: new(memorytest.Server).Open("").(backend.PeriodStore), giveUp: cancel}
		step := Steps{recordRef: recordRef{store: store, name: "j"}}.New(1, time.Second)
		if step.Begin(ctx, nil) == nil {
			t.Fatal("the step began without an answer")
		}
		if err := finish(step, t.Context()); err != nil {
			t.Fatal(err)
		}
		if landed, err := store.deliver(); landed || err != nil {
			t.Errorf("after %s: landed: %v, error: %v", what, landed, err)
		}
	}
}

func TestWithdrawBlocksADelayedBeginAfterSilence(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := new(memorytest.Server)
		steps := Steps{recordRef: recordRef{store: server.Open("").(backend.PeriodStore), name: "j"}}
		if err := steps.New(1, time.Second).Begin(t.Context(), nil); err != nil { // so that the record exists
			t.Fatal(err)
		}
		over := time.Now().Add(4 * StepBudget)
		written := false
		server.Fail = func(after bool) error {
			if time.Now().Before(over) {
				return backend.NetworkError("db", context.DeadlineExceeded)
			}
			written = after
			return nil
		}
		step := steps.New(2, time.Second)
		if step.Begin(t.Context(), nil) == nil {
			t.Fatal("the step began during the outage")
		}
		if err := step.Withdraw(t.Context()); err != nil || !written {
			t.Errorf("error: %v, written: %v", err, written)
		}
	})
}
