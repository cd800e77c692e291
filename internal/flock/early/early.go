// Package early runs dlock flock while the program is being initialized, and then exits. Only package main imports it.
//
// Go initializes a package when its imports are ready, in the order of the import paths. So this one comes before
// the client libraries, whose initialization takes more than 1 ms. A whole run of flock(1) takes 3 ms.
package early

import (
	"os"

	"github.com/dlock/dlock/internal/flock"
)

// Args returns the arguments of dlock. If it was started through a link named flock, they begin with that word.
func Args() []string {
	if args, isFlock := flock.Arguments(os.Args); isFlock {
		return append([]string{flock.Name}, args...)
	}
	return os.Args[1:]
}

func init() {
	if args, isFlock := flock.Arguments(os.Args); isFlock {
		if code, request := flock.Run(args, os.Stdout, os.Stderr); request == flock.None {
			os.Exit(code)
		}
	}
}
