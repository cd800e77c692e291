package torture

import (
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testscripts/torture/resource"
)

// The harness may freeze a dlock whose command has just ended, as it did with seed 20261224. That does not extend the
// time for which the command had the lock.
func TestFreezeAfterTheCommand(t *testing.T) {
	exclusive := backend.Mode{Kind: backend.Exclusive}
	first := resource.Hold{ID: "a", Token: "a", Fence: 1, Mode: exclusive}
	second := resource.Hold{ID: "b", Token: "b", Fence: 2, Mode: exclusive}
	r := &run{holds: map[string]*hold{"a": {}, "b": {contender: 1}}, frozen: map[string]int64{"a": 40}}
	for left, legal := range map[boottime.Instant]bool{20: true, 35: false} {
		history := r.history([]resource.Event{
			{What: resource.Enter, Hold: first, At: 10},
			{What: resource.Leave, Hold: first, At: left},
			{What: resource.Enter, Hold: second, At: 30},
		})
		if got := porcupine.CheckOperations(lockModel, history); got != legal {
			t.Errorf("the first command ended at %d, and the second started at 30: legal = %t", left, got)
		}
	}
}
