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

// ForkExec's own pipe gets a lower number than the output here, so Go moves it to the number after the output.
func TestOutputCostsNoInheritedDescriptor(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-output-fd 40", "sh", "-c", `for fd in 41 42 44 62; do test -e /dev/fd/$fd && printf "$fd "; done`)
	output, extra := extraFile(t), extraFile(t)
	files := []*os.File{40: output, 41: extra, 42: extra, 44: extra, 62: extra}
	r.ExtraFiles = files[3:]
	// There's no room for both a copy of the output and that pipe above the last descriptor.
	r.Path = shell
	r.Args = append([]string{"sh", "-c", `ulimit -n 64 && exec "$@"`, "sh"}, r.Args...)
	r.launch()
	r.finish()
	if got, want := r.printed(output.Name()), "41 42 44 62 "; got != want {
		t.Errorf("the command has the descriptors %q, want %q", got, want)
	}
}
