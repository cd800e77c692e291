// Package sweep injects one fault at each request that dlock sends in a scenario, and then checks the promises of the
// manual from other hosts. Its test needs the build tag full, and "make sweep" runs it.
package sweep
