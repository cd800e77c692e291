package schedule

import (
	"errors"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/memorytest"
)

func TestRewriteAlarmsComparesAfterConflict(t *testing.T) {
	ctx := t.Context()
	store := new(memorytest.Server).Open("").(backend.PeriodStore)
	if _, err := SwapAlarms(ctx, store, "check", nil, []byte(`"first"`)); err != nil {
		t.Fatal(err)
	}
	read, err := LoadAlarms(ctx, store, "check")
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second conflicts with the first
		if err := RewriteAlarms(ctx, store, "check", read); err != nil {
			t.Errorf("with the same text: %v", err)
		}
	}
	if _, err := SwapAlarms(ctx, store, "check", read.Text, []byte(`"second"`)); err != nil {
		t.Fatal(err)
	}
	if err := RewriteAlarms(ctx, store, "check", read); !errors.Is(err, errAlarmsChanged) {
		t.Errorf("with another text: %v", err)
	}
}
