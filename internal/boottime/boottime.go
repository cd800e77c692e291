// Package boottime provides the clock that leases are measured with. It includes the time
// that the machine is suspended, which Go's monotonic clock on Linux does not, and it does
// not jump when somebody sets the wall clock.
package boottime

import (
	"time"

	"golang.org/x/sys/unix"
)

// Instant is a point in time on this host's clock, in nanoseconds. The clock includes suspend
// time. Instants of two hosts, or from before and after a reboot, cannot be compared. The zero
// Instant means never.
type Instant int64

// Apart separates the boot in a BootID from the name of the time namespace.
const Apart = "+"

// InContainer marks the BootID of a container that shows another one than its host, as LXC and systemd-nspawn do.
const InContainer = Apart + "container"

// Virtual reads a simulated clock, and reports whether the calling goroutine runs under one. Only package
// virtualtime sets it, and the binary does not include that package.
var Virtual func() (Instant, bool)

// Now reads the clock.
func Now() Instant {
	if Virtual != nil {
		if now, ok := Virtual(); ok {
			return now
		}
	}
	var ts unix.Timespec
	if err := unix.ClockGettime(clockID, &ts); err != nil {
		panic("boottime: " + err.Error()) // without this clock no lease is safe
	}
	return Instant(ts.Nano())
}

// Add returns the instant d later.
func (i Instant) Add(d time.Duration) Instant { return i + Instant(d) }

// Sub returns the time from j to i.
func (i Instant) Sub(j Instant) time.Duration { return time.Duration(i - j) }

// IsZero reports whether i is the zero Instant, which means never.
func (i Instant) IsZero() bool { return i == 0 }
