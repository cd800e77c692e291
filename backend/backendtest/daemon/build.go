package daemon

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlock/dlock/internal/integration"
	"github.com/dlock/dlock/internal/integration/cache"
)

const (
	// noDebugInfo saves the compiler the work that the linker would discard.
	noDebugInfo = "-gcflags=all=-dwarf=false"

	// sharedStd exempts the standard library from noDebugInfo, since the tests have compiled it already.
	sharedStd = "-gcflags=std="
)

// Build builds a Go program from testscripts/servers/NAME, a module of its own, to path.
func Build(path, name, program string) error {
	module, err := Module(name)
	if err != nil {
		return err
	}
	announce(name)
	c := exec.Command("go", "build", noDebugInfo, sharedStd, "-ldflags=-s -w", "-o", path, program)
	c.Dir = module
	return run(c)
}

// Install builds a Go program in the directory path. It names its version, as in example.com/program@v1.0.0.
func Install(path, program string) error {
	announce(filepath.Base(program))
	c := exec.Command("go", "install", noDebugInfo, sharedStd, "-ldflags=-s -w", program)
	return run(c, "GOBIN="+path)
}

func announce(name string) {
	fmt.Fprintf(os.Stderr, "Building %s, which can take several minutes.\n", name)
}

// userEnv is the environment before any test has changed it. Tests set HOME and HTTPS_PROXY, which would keep the go
// command from its caches and from the module proxy.
var userEnv = os.Environ()

// run runs a build with the user's environment and further variables.
func run(c *exec.Cmd, env ...string) error {
	c.Env = slices.Concat(userEnv, env, []string{"CGO_ENABLED=0", "GOGC=400"}) // the compiler trades memory for time
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// Module returns the directory testscripts/servers/NAME.
func Module(name string) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; ; dir = filepath.Dir(dir) {
		module := filepath.Join(dir, "testscripts", "servers", name)
		if _, err := os.Stat(filepath.Join(module, "go.mod")); err == nil {
			return module, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("testscripts/servers/" + name + " was not found above the working directory")
		}
	}
}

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
