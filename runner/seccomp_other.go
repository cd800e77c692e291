//go:build !linux

package runner

// filtered returns false, since only Linux has seccomp filters.
func filtered() bool { return false }
