package upgrade

import "testing"

// TestPrograms builds the releases that the other tests run. It is not parallel, so it ends before they begin.
func TestPrograms(t *testing.T) {
	const oldestInUse = 3 // without -all, see TestFullRecord
	for _, r := range releases(t) {
		if *all || (r.number >= oldestInUse && r.inHistory()) {
			check(t, execute(top, r.program(t), "version"))
		}
	}
}
