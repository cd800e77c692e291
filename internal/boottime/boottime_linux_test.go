package boottime

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Readings can't tell the clocks apart on a machine that was never suspended, so the test also checks the clock's ID.
func TestClockIncludesSuspend(t *testing.T) {
	if clockID != unix.CLOCK_BOOTTIME {
		t.Errorf("clock %d is not CLOCK_BOOTTIME", clockID)
	}
	var kernel unix.Timespec
	before := Now()
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &kernel); err != nil {
		t.Fatal(err)
	}
	if at, after := Instant(kernel.Nano()), Now(); at < before || at > after {
		t.Errorf("the kernel's %d is not between %d and %d", at, before, after)
	}
}

func TestBootIDComesFromTheKernel(t *testing.T) {
	want, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, the ID must be empty
	if got, _, _ := strings.Cut(BootID(), Apart); got != strings.TrimSpace(string(want)) {
		t.Errorf("boot ID %q, want %q", got, want)
	}
}
