package schedule

import (
	"errors"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/memorytest"
)

// If the check wrote its mark back, no host could prove the loss.
func TestLossDuringACheckStaysProvable(t *testing.T) {
	ctx := t.Context()
	empty := func() backend.PeriodStore { return new(memorytest.Server).Open("").(backend.PeriodStore) }
	tally, err := AdvanceMark(ctx, empty(), "check", Mark{}, Tally{}, false)
	if err != nil {
		t.Fatal(err)
	}
	restarted := empty()
	if _, err := AdvanceMark(ctx, restarted, "check", tally.Mark, tally, false); !errors.Is(err, errMarkLost) {
		t.Errorf("got %v, want errMarkLost", err)
	}
	if _, rec, err := (recordRef{restarted, "check"}).load(ctx); err != nil || !rec.Mark.Lacks(tally) {
		t.Errorf("the next check finds %+v, and %v", rec.Mark, err)
	}
}
