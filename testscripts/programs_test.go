//go:build full

package testscripts

import "testing"

// TestPrograms checks that the further programs of "make full" can be built. That target runs it first, so that the other
// tests find the compiled packages in Go's cache.
func TestPrograms(t *testing.T) {
	released(t)
	buildWithClock(t)
}
