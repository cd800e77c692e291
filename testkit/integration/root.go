package integration

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
)

// The bits of Linux's capabilities, from capabilities(7).
const (
	capChown       = 1 << 0
	capDACOverride = 1 << 1
	capFowner      = 1 << 3
	capKill        = 1 << 5
	capSetgid      = 1 << 6
	capSetuid      = 1 << 7
	capSetpcap     = 1 << 8
	capSysPtrace   = 1 << 19
)

// IsRoot reports whether this is a root that can act as other users, and manage their files and processes. Docker allows
// that by default, but a hardened container or a user namespace with a single user doesn't.
var IsRoot = sync.OnceValue(func() bool {
	const needed = capChown | capDACOverride | capFowner | capKill | capSetgid | capSetuid | capSetpcap
	ranges, _ := os.ReadFile("/proc/self/uid_map") // only Linux has it
	fields := strings.Fields(string(ranges))
	onlyUser := len(fields) == 3 && fields[2] == "1"
	return os.Geteuid() == 0 && !onlyUser && hasCapabilities(needed)
})

// IsRestrictedRoot reports whether the user is root by its ID, but not by IsRoot.
func IsRestrictedRoot() bool { return os.Geteuid() == 0 && !IsRoot() }

// NeedsRoot skips a test unless integration tests run, and IsRoot is true.
func NeedsRoot(t testing.TB) {
	t.Helper()
	Needs(t, "root")
	if !IsRoot() {
		t.Skip("needs root with its usual capabilities")
	}
}

// NeedsPtrace is NeedsRoot for a test that reads the environment of another user's process, which Docker denies to root.
func NeedsPtrace(t testing.TB) {
	t.Helper()
	NeedsRoot(t)
	if !hasCapabilities(capSysPtrace) {
		t.Skip("needs root with CAP_SYS_PTRACE")
	}
}

// hasCapabilities is also true on a system that doesn't divide root's privileges.
func hasCapabilities(wanted uint64) bool {
	status, _ := os.ReadFile("/proc/self/status") // only Linux has it
	_, rest, _ := strings.Cut(string(status), "CapEff:")
	var effective uint64
	_, err := fmt.Sscanf(rest, "%x", &effective)
	return err != nil || effective&wanted == wanted
}
