//go:build testall

package testscripts

import (
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
)

// withEmptyDir returns a command that runs as root of a mount namespace, where an empty directory hides the host's dir.
func withEmptyDir(t *testing.T, dir string, args ...string) *exec.Cmd {
	t.Helper()
	integration.NeedsNamespaces(t)
	flags := []string{"--mount"}
	if os.Geteuid() != 0 {
		flags = append(flags, "--map-root-user")
	}
	hide := []string{"sh", "-c", `mount -t tmpfs -o mode=755 none "$0" && exec "$@"`, dir}
	return exec.Command("unshare", slices.Concat(flags, hide, args)...)
}
