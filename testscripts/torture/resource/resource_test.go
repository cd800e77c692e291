package resource

import (
	"slices"
	"testing"

	"github.com/dlock/dlock/backend"
)

func TestSameMemberIsAnOverlap(t *testing.T) {
	d, err := New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for i, member := range []string{"a", "b", "a"} {
		v, err := d.Enter(Hold{Mode: backend.Mode{Kind: backend.Slots, N: 3}, Member: member})
		if err != nil {
			t.Fatal(err)
		}
		defer v.Leave()
		events, err := d.Events()
		if noticed := slices.ContainsFunc(events, func(e Event) bool { return e.What == Overlap }); noticed != (i == 2) || err != nil {
			t.Errorf("after %d commands: overlap noticed: %v, error: %v", i+1, noticed, err)
		}
	}
}
