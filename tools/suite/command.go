package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// command is a program with its arguments.
type command []string

func (c command) process() *exec.Cmd { return exec.Command(c[0], c[1:]...) }

var plainWord = regexp.MustCompile(`^[\w./=,-]+$`)

// String returns the command for a shell.
func (c command) String() string {
	words := slices.Clone(c)
	for i, word := range words {
		if !plainWord.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}

// variant is a way to build and run tests. Only race and portable make Go compile dlock again.
type variant struct {
	full       bool // with the tests and repetitions of "make full"
	race       bool
	portable   bool // with the code for macOS, and without servers
	kubernetes bool // with an API server
	uncached   bool // it runs also the tests whose results Go has kept
}

// withKubernetes puts an API server on the PATH of a command. The first call installs it.
func withKubernetes(c command) command {
	return append(command{"tools/with-server", "kubernetes-1.34"}, c...)
}

// env returns a command that sets the variant's variables for its arguments.
func (v variant) env() command {
	c := command{"env"}
	if v.full {
		c = append(c, "DLOCK_FULL=1")
	}
	if v.race {
		c = append(c, "CGO_ENABLED=1")
	}
	if v.portable { // GOFLAGS also reaches the dlock that the tests build
		c = append(c, "DLOCK_INTEGRATION=", "GOFLAGS="+os.Getenv("GOFLAGS")+" -tags=portable")
	}
	if v.kubernetes {
		c = append(c, "TORTURE_BACKEND=kubernetes", "TORTURE_DURATION=1m")
	}
	return c
}

func (v variant) buildFlags() (flags []string) {
	var tags []string
	if v.full {
		tags = append(tags, "full")
	}
	if v.kubernetes {
		tags = append(tags, "kubernetes")
	}
	if len(tags) > 0 {
		flags = append(flags, "-tags="+strings.Join(tags, ","))
	}
	if v.race {
		flags = append(flags, "-race")
	}
	return flags
}

// compile returns the command that compiles packages and their tests.
func (v variant) compile(paths []string) command {
	return slices.Concat(v.env(), command{"tools/compile-tests"}, v.buildFlags(), paths)
}

// concurrency says how many steps of a part, packages of a step and tests of a package run at once.
type concurrency struct{ steps, packages, tests int }

var (
	// quick runs more tests than there are CPUs, since most of them wait for leases.
	quick = concurrency{steps: 2, packages: 3, tests: 8}
	// gentle leaves the servers enough CPU to answer in time on a slow machine.
	gentle = concurrency{steps: 1, packages: 1, tests: 3}
)

// goTest returns the command that tests selections. Several of them must be whole packages.
func (v variant) goTest(limit concurrency, selections ...selection) command {
	if v.race {
		limit.tests = min(limit.tests, 4)
	}
	packages, tests := fmt.Sprint("-p=", limit.packages), fmt.Sprint("-parallel=", limit.tests)
	// "make lint" runs go vet.
	c := slices.Concat(v.env(), command{"go", "test", "-vet=off", packages, tests, "-timeout=40m"}, v.buildFlags())
	if v.uncached {
		c = append(c, "-count=1")
	}
	for _, s := range selections {
		if !s.isWhole() { // several parts run this binary, and Go links it only if the file is out of date
			c = append(c, "-ldflags=-s -w", "-o", v.binary(s.path))
		}
		if s.run != "" {
			c = append(c, "-run", s.run)
		}
		if s.skip != "" {
			c = append(c, "-skip", s.skip)
		}
		c = append(c, s.path)
	}
	return c
}

// binary returns the file in which the test binary of a package is kept.
func (v variant) binary(path string) string {
	name := "test" + strings.Join(v.buildFlags(), "")
	if v.portable {
		name += "-portable"
	}
	return filepath.Join(".bin", "tests", path, name)
}
