// Package virtualtime lets tests move the clock that leases are measured with. In a test binary that imports it,
// boottime.Now follows package time inside each bubble of testing/synctest. Outside of bubbles, it reads the real clock.
package virtualtime

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/internal/boottime"
)

func init() {
	if testing.Testing() {
		boottime.Virtual = func() (boottime.Instant, bool) { return boottime.Instant(time.Now().UnixNano()), Active() }
	}
}

// Test runs f as synctest.Test does. Time stands still until all goroutines of f are blocked, and then jumps to the
// next timer. So f must not use sockets or other processes.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}

// Active reports whether the calling goroutine runs in a bubble. Only there time.Now has no monotonic reading.
func Active() bool {
	now := time.Now()
	return now == now.Round(0)
}
