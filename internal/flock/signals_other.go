//go:build !linux || portable

package flock

// defaultSignals keeps Go's handlers, since only the C library can remove them on this system.
func defaultSignals() {}
