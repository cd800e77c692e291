package goserver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

const (
	// noDebugInfo saves the compiler the work that the linker would discard.
	noDebugInfo = "-gcflags=all=-dwarf=false"

	// sharedStd exempts the standard library from noDebugInfo, since the tests have compiled it already.
	sharedStd = "-gcflags=std="
)

// Build builds a Go program from testscripts/servers/NAME, a module of its own, to path.
func Build(path, name, program string, env ...string) error {
	module, err := Module(name)
	if err != nil {
		return err
	}
	announce(name)
	c := exec.Command("go", "build", noDebugInfo, sharedStd, "-ldflags=-s -w", "-o", path, program)
	c.Dir = module
	return run(c, env...)
}

// Install builds a Go program in the directory path. It names its version, as in example.com/program@v1.0.0.
func Install(path, program string, env ...string) error {
	announce(filepath.Base(program))
	c := exec.Command("go", "install", noDebugInfo, sharedStd, "-ldflags=-s -w", program)
	return run(c, append(env, "GOBIN="+path)...)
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

// probeLimit is how long the module proxy has for one small request. The go command would wait forever for a silent
// proxy, and half a minute for each module behind a firewall that drops packets.
const probeLimit = time.Minute

// probeProxy asks the user's module proxy about a small module.
func probeProxy(limit time.Duration) error {
	emptyCache, err := os.MkdirTemp("", "dlock")
	if err != nil {
		return err
	}
	defer os.RemoveAll(emptyCache)
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	c := exec.CommandContext(ctx, "go", "list", "-m", "github.com/google/uuid@v1.6.0")
	c.Dir = emptyCache
	return run(c, "GOMODCACHE="+emptyCache)
}
