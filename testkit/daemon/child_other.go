//go:build !linux

package daemon

import "os/exec"

// StartChild starts cmd. Only the test's clean-up ends it on this system.
func StartChild(cmd *exec.Cmd) error { return cmd.Start() }

// awaitStop does nothing, because Go has no call here that waits for a child without reaping it.
func awaitStop(int) {}
