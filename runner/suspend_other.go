//go:build !linux

package runner

// withoutSuspension only calls start, since Go doesn't use vfork on these systems.
func withoutSuspension(start func()) { start() }

func allowSuspension() {}
