package retry

import (
	"testing"
	"time"
)

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	for first, series := range map[time.Duration][]time.Duration{
		10: {10, 20, 40, 50, 50},
		50: {50, 50},
		80: {50, 50},
	} {
		pauses := NewBackoff(first, 50)
		for i, want := range series {
			if got := pauses.Next(); got != want {
				t.Errorf("pause %d after a start with %v is %v, want %v", i, first, got, want)
			}
		}
	}
}
