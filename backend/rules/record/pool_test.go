package record

import (
	"slices"
	"testing"

	"github.com/dlock/dlock/backend"
)

func TestSlotsOfAPoolAreTakenInOrder(t *testing.T) {
	slot := func(token string) Claim {
		c := claim(token, backend.Mode{Kind: backend.Slots, N: 4})
		c.Owner.Pool = "rigs"
		return c
	}
	r := &Record{}
	took(t, r, at(0), claim("holder", exclusive))
	for i, token := range []string{"first", "crashed", "third"} {
		busy(t, r, at(1), slot(token), i)
	}
	wantCall := func(now Time, token string) {
		t.Helper()
		if called := r.Call(now); !slices.Equal(called, []string{token}) {
			t.Fatalf("called %q, want %s", called, token)
		}
	}
	wantCall(at(11), "first") // the holder's lease is over
	busy(t, r, at(11), slot("third"), 2)
	took(t, r, at(11), slot("first"))
	wantCall(at(11), "crashed")

	noWait := slot("impatient")
	noWait.QueueTTL = 0
	took(t, r, at(11), noWait)
	wantCall(at(13), "third")
	took(t, r, at(13), slot("third"))
}
