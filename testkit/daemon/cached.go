package daemon

import (
	"testing"

	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/integration/cache"
)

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
