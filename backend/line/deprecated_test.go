package line

import (
	"reflect"
	"testing"

	"github.com/dlock/dlock/backend"
)

func TestExpiredLeases(t *testing.T) {
	exclusive := backend.Mode{Kind: backend.Exclusive}
	two, three := backend.Mode{Kind: backend.Slots, N: 2}, backend.Mode{Kind: backend.Slots, N: 3}
	first := []int{0}
	for _, tt := range []struct {
		held, asked backend.Mode
		expired     bool
		want        Decision
	}{
		{exclusive, exclusive, false, Decision{Watch: first, Mind: first, Conflict: -1}},
		{exclusive, exclusive, true, Decision{Watch: first, Evict: first, Conflict: -1}},
		{two, three, false, Decision{Watch: first, Mind: first, Conflict: 0}},
		{two, three, true, Decision{Watch: first, Evict: first, Conflict: -1}},
		{two, two, false, Decision{Admitted: true, Conflict: -1}},
	} {
		line := []Contender{{Mode: tt.held, Absent: true, Leased: true, Expired: tt.expired}, {Mode: tt.asked}}
		if got := Decide(line, 1); !reflect.DeepEqual(got, tt.want) || (Holders(line) == 2) != got.Admitted {
			t.Errorf("%+v: %+v with %d holders, want %+v", line, got, Holders(line), tt.want)
		}
	}
}
