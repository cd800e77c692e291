// Package fullrun lets tests do more in "make full" than in "make test-all".
package fullrun

import "os"

// Active reports whether the tests may take long.
func Active() bool { return os.Getenv("DLOCK_FULL") != "" }

// Variants returns all variants of a test in "make full", and otherwise only the first.
func Variants[V any](all []V) []V {
	if Active() {
		return all
	}
	return all[:1]
}
