//go:build testall

package integration

// All is true in "make test-all". A test with a subtest for each service uses it to choose the services.
const All = true
