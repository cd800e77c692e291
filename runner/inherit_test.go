//go:build linux

package runner

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// startGuardOnReusedDescriptor imitates a race with package time, which opens the time zone without close-on-exec: that
// file is open while StartGuard looks for inherited ones, and the guard's socket then gets its number.
func startGuardOnReusedDescriptor() *Guard {
	fd, err := unix.Open(os.DevNull, unix.O_RDONLY, 0)
	g := StartGuard()
	if err := errors.Join(err, g.Await()); err != nil {
		panic(err)
	}
	if err := errors.Join(unix.Dup3(g.socket, fd, unix.O_CLOEXEC), unix.Close(g.socket)); err != nil {
		panic(err)
	}
	g.socket = fd
	return g
}

// If the command inherited our end of the socket, the guard would never notice our death.
func TestGuardKillsAfterADescriptorWasReused(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-reuse-fd", "sh", "-c", tree)
	r.begin()
	r.has(treeParts...)
	_ = r.Process.Kill()
	r.gone()
}
