package schedule

import (
	"context"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest/memorytest"
	"github.com/dlock/dlock/internal/boottime/virtualtime"
)

func TestWithdrawBlocksADelayedBeginAfterSilence(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := new(memorytest.Server)
		steps := Steps{place: place{store: server.Open("").(backend.PeriodStore), name: "j"}}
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
