package integration

import (
	"os"
	"os/exec"
	"sync"
	"testing"
)

// NeedsNamespaces skips a test unless integration tests run, and the host lets them create namespaces.
func NeedsNamespaces(t testing.TB) {
	t.Helper()
	Needs(t, "namespaces")
	if !HasNamespaces() {
		t.Skip("needs namespaces")
	}
}

// HasNamespaces reports whether this user may create user, mount and PID namespaces. Ubuntu denies that to ordinary
// users, and an unprivileged container also to root.
var HasNamespaces = sync.OnceValue(func() bool {
	if os.Geteuid() == 0 && exec.Command("unshare", "--mount", "true").Run() != nil {
		return false
	}
	return exec.Command("unshare", "--map-root-user", "--pid", "--fork", "--mount-proc", "true").Run() == nil
})

// NeedsDebian skips a test unless integration tests run on a system with apt and dpkg.
func NeedsDebian(t testing.TB) {
	t.Helper()
	Needs(t, "apt and dpkg")
	if _, err := exec.LookPath("apt-get"); err != nil {
		t.Skip("needs apt and dpkg")
	}
}

// LeftOut is the key of a test attribute that says why only a part of the test ran. The summary of "make test" lists it.
const LeftOut = "left-out"
