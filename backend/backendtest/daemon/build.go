package daemon

import (
	"testing"

	"github.com/dlock/dlock/internal/integration"
	"github.com/dlock/dlock/internal/integration/cache"
	"github.com/dlock/dlock/internal/integration/goserver"
)

// Build builds a Go program from testscripts/servers/NAME, a module of its own, to path.
func Build(path, name, program string) error { return goserver.Build(path, name, program) }

// Install builds a Go program in the directory path. It names its version, as in example.com/program@v1.0.0.
func Install(path, program string) error { return goserver.Install(path, program) }

// Module returns the directory testscripts/servers/NAME.
func Module(name string) (string, error) { return goserver.Module(name) }

// Cached returns the path of a file or directory that is made once and kept in the user's
// cache directory, where later test runs find it. Other processes that need it wait.
func Cached(t testing.TB, name string, make func(path string) error) string {
	t.Helper()
	integration.Needs(t, name)
	path, err := cache.Get(name, make)
	if err != nil {
		t.Fatalf("%s could not be made: %v", name, err)
	}
	return path
}
