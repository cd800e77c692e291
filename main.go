// Command dlock runs a command while it holds a named lock.
package main

//go:generate go run ./internal/generate

import (
	"os"

	"github.com/dlock/dlock/cmd"
	"github.com/dlock/dlock/internal/flock/early"
)

func main() {
	os.Exit(cmd.Main(early.Args(), os.Stdin, os.Stdout, os.Stderr))
}
