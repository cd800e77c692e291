// Command prepare provides the programs that a make target needs, without installing anything.
//
//	prepare unpack TARGET [SERVICE...]            unpacks missing programs into the cache, or says what to install
//	prepare provide TARGET [SERVICE...]           also builds servers, and prints what "make test" goes without, as JSON
//	prepare install-command TARGET [SERVICE...]   prints the command that installs what can't be unpacked, if any
//	prepare path                                  prints a PATH that includes the unpacked programs
//	prepare cache                                 prints the cache directory
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/dlock/dlock/testkit/integration/programs"
)

func main() {
	syscall.Umask(0o022) // as root, the tests run some programs as other users
	if err := run(os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string, out, progress io.Writer) error {
	switch {
	case len(args) > 1 && args[0] == "unpack":
		p := preparation{suite: suite{args[1], args[2:]}, progress: progress}
		return p.unpack()
	case len(args) > 1 && args[0] == "provide":
		p := preparation{suite: suite{args[1], args[2:]}, progress: progress}
		if err := p.provide(); err != nil || len(p.gaps) == 0 {
			return err
		}
		return json.NewEncoder(out).Encode(p.gaps)
	case len(args) > 1 && args[0] == "install-command":
		if _, packages := (suite{args[1], args[2:]}).missingRequirements(); len(packages) > 0 {
			fmt.Fprintln(out, installCommand(packages))
		}
	case len(args) == 1 && args[0] == "path":
		fmt.Fprintln(out, programs.Path())
	case len(args) == 1 && args[0] == "cache":
		fmt.Fprintln(out, programs.CacheDir())
	default:
		return errors.New("usage: prepare unpack|provide|install-command TARGET [SERVICE...], or prepare path|cache")
	}
	return nil
}

// installCommand returns a command that fails instead of removing a conflicting package.
func installCommand(packages []string) string {
	apt := "apt-get"
	if os.Geteuid() != 0 {
		apt = "sudo apt-get"
	}
	return fmt.Sprintf("%s update -qq && %[1]s install -qq --no-remove --no-install-recommends %s", apt, strings.Join(packages, " "))
}
