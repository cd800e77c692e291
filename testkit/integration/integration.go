// Package integration is the switch for tests that need more than Go and the basic tools of the system. Such tests need
// a server, root, a namespace, another program, or a long build. They run if DLOCK_INTEGRATION=1, as in "make test".
//
// Importing it also hides the user's settings from a package's tests.
package integration

import (
	"os"
	"testing"
)

const variable = "DLOCK_INTEGRATION"

// Enabled reports whether integration tests run.
func Enabled() bool {
	// The cache of go test notices only variables that are read during a test.
	return os.Getenv(variable) == "1"
}

// Needs skips a test unless integration tests run, or if it needs a program that "make test" couldn't get.
// Benchmarks ignore the switch, since they only run on request.
func Needs(t testing.TB, what string) {
	t.Helper()
	if _, benchmark := t.(*testing.B); !benchmark && !Enabled() {
		t.Skipf("needs %s: run \"make test\", or set %s=1", what, variable)
	}
	SkipIfUnavailable(t, what)
}

// Rounds returns how many inputs a seeded test tries: all of them in "make test-all", and otherwise the first quarter.
func Rounds(all int) int {
	if All {
		return all
	}
	return all / 4
}

// Full reports whether the tests may take long, as in "make full".
func Full() bool { return os.Getenv("DLOCK_FULL") != "" }

// Variants returns all variants of a test in "make full", and otherwise only the first.
func Variants[V any](all []V) []V {
	if Full() {
		return all
	}
	return all[:1]
}
