// Package prebuilt finds a server for "make test", which accepts any version to avoid minutes of compiling.
package prebuilt

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/internal/integration/cache"
	"github.com/dlock/dlock/internal/integration/programs"
)

// Server describes a program that can replace a pinned server.
type Server struct {
	Pinned  string // the name of the pinned server in the cache
	Program string
	Package string // conda-forge's package with the program, as NAME=VERSION
}

// Find returns the path of the program, from PATH or else from conda-forge. It returns false if the caller should use the
// pinned server: because the test needs that version, because it's already built, or because there is no other.
func (s Server) Find(t testing.TB) (path string, ok bool) {
	t.Helper()
	if os.Getenv("DLOCK_TEST_ANY_VERSION") != "1" || cache.Has(s.Pinned) {
		return "", false
	}
	if path, err := programs.FindInstalled(s.Program); err == nil {
		return path, true
	}
	name := "conda-" + strings.ReplaceAll(s.Package, "=", "-") // env(1) takes a path with = for a variable
	dir, err := cache.Get(name, s.install)
	if err != nil {
		t.Logf("building %s, since conda-forge's %s is unavailable: %v", s.Pinned, s.Package, err)
		return "", false
	}
	return filepath.Join(dir, "bin", s.Program), true
}

func (s Server) install(dir string) error {
	c := exec.Command("micromamba", "create", "--quiet", "--yes", "--prefix", dir, "--override-channels", "--channel", "conda-forge", s.Package)
	if c.Err == nil {
		fmt.Fprintf(os.Stderr, "Downloading %s from conda-forge.\n", s.Package)
	}
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}
