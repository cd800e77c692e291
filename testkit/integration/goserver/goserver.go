// Package goserver provides the test servers that Debian doesn't have, and that Go can build.
package goserver

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/integration/cache"
	"github.com/dlock/dlock/testkit/integration/programs"
)

// The pinned versions.
const (
	ConsulVersion    = "1.14.3"
	versitygwVersion = "v1.8.0"
)

// Server is a pinned server. To save minutes of compiling, "make test" also accepts a substitute of any version.
type Server struct {
	Service string

	pinned       string // its name in the cache
	build        func(path string, env ...string) error
	substitute   string // a program
	condaPackage string // with the substitute, as NAME=VERSION
}

// Consul is built as a file.
var Consul = Server{
	Service: "consul", pinned: "consul-" + ConsulVersion, substitute: "consul", condaPackage: "consul=1.7.3",
	build: func(path string, env ...string) error {
		return Build(path, "consul", "github.com/hashicorp/consul", env...)
	},
}

// S3 is built as a directory that contains versitygw.
var S3 = Server{
	Service: "s3", pinned: "versitygw-" + versitygwVersion, substitute: "minio", condaPackage: "minio-server=2025.01.20.14.49.07",
	build: func(path string, env ...string) error {
		return Install(path, "github.com/versity/versitygw/cmd/versitygw@"+versitygwVersion, env...)
	},
}

// Prepare gets the server or its substitute before the tests start, since other servers would answer too late beside
// the compiler.
func (s Server) Prepare() error {
	if _, ok := s.findSubstitute(); ok || cache.Has(s.pinned) {
		return nil
	}
	var env []string
	proxyErr := probeProxy(probeLimit)
	if proxyErr != nil {
		env = []string{"GOPROXY=off"} // Go's cache may have the source
	}
	_, err := s.built(env...)
	if err != nil && proxyErr != nil {
		return fmt.Errorf("can't download the source of %s, because Go's module proxy is unreachable\n%w", s.pinned, proxyErr)
	}
	return err
}

// Pinned returns the path of the pinned server, and builds it if it isn't in the cache.
func (s Server) Pinned(t testing.TB) string {
	t.Helper()
	integration.Needs(t, s.Service)
	path, err := s.built()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func (s Server) built(env ...string) (string, error) {
	path, err := cache.Get(s.pinned, func(path string) error { return s.build(path, env...) })
	if err != nil {
		return "", fmt.Errorf("can't build %s: %w", s.pinned, err)
	}
	return path, nil
}

// Substitute returns the path of the substitute, from PATH or else from conda-forge. It returns false if the caller should
// use the pinned server: because the test needs that version, because it's already built, or because there is no other.
func (s Server) Substitute(t testing.TB) (path string, ok bool) {
	t.Helper()
	integration.Needs(t, s.Service)
	return s.findSubstitute()
}

func (s Server) findSubstitute() (path string, ok bool) {
	if os.Getenv("DLOCK_TEST_ANY_VERSION") != "1" || cache.Has(s.pinned) {
		return "", false
	}
	if path, err := programs.FindInstalled(s.substitute); err == nil {
		return path, true
	}
	name := "conda-" + strings.ReplaceAll(s.condaPackage, "=", "-") // env(1) takes a path with = for a variable
	dir, err := cache.Get(name, s.install)
	if err != nil {
		if !errors.Is(err, exec.ErrNotFound) {
			fmt.Fprintf(os.Stderr, "conda-forge's %s is unavailable: %v\n", s.condaPackage, err)
		}
		return "", false
	}
	return filepath.Join(dir, "bin", s.substitute), true
}

func (s Server) install(dir string) error {
	c := exec.Command("micromamba", "create", "--quiet", "--yes", "--prefix", dir, "--override-channels", "--channel", "conda-forge", s.condaPackage)
	if c.Err == nil {
		fmt.Fprintf(os.Stderr, "Downloading %s from conda-forge.\n", s.condaPackage)
	}
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}
