//go:build testall

package upgrade

import (
	"slices"
	"testing"
)

// TestPrograms builds the releases that other tests run. It isn't parallel, so no server starves beside the compiler.
func TestPrograms(t *testing.T) {
	inUse := []int{3, 4} // by TestFullRecord and TestChangeToCron
	for _, r := range releases(t) {
		isNeeded := r.latest || slices.Contains(inUse, r.number)
		if *all || (isNeeded && r.inHistory()) {
			check(t, execute(top, r.program(t), "version"))
		}
	}
}
