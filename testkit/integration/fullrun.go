package integration

import "os"

// This file lets tests do more in "make full" than in "make test-all".

// Full reports whether the tests may take long.
func Full() bool { return os.Getenv("DLOCK_FULL") != "" }

// Variants returns all variants of a test in "make full", and otherwise only the first.
func Variants[V any](all []V) []V {
	if Full() {
		return all
	}
	return all[:1]
}
