// Dlock runs a command under a named lock, so that cron jobs, scripts and CI jobs never run twice at once:
//
//	dlock run nightly-backup -- ./backup.sh
//
// The lock is a local file, or lives in a service such as Redis or PostgreSQL. dlock stops the command before anyone else
// can get the lock. docs/development/architecture.md shows where things are.

// Otherwise the Go runtime keeps files open, and the lock of dlock flock is not on descriptor 3, as scripts expect.
//go:debug containermaxprocs=0

package main

//go:generate go run ./tools/generate

import (
	"os"

	"github.com/dlock/dlock/cmd"
	"github.com/dlock/dlock/internal/flock/early"
)

func main() {
	os.Exit(cmd.Main(early.Args(), os.Stdin, os.Stdout, os.Stderr))
}
