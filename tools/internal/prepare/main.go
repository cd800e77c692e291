// Command prepare provides the programs that a make target needs, without installing anything.
//
//	prepare unpack TARGET [SERVICE...]            unpacks missing programs into the cache, or says what to install
//	prepare install-command TARGET [SERVICE...]   prints the command that installs what can't be unpacked, if any
//	prepare path                                  prints a PATH that includes the unpacked programs
//	prepare cache                                 prints the cache directory
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"github.com/dlock/dlock/internal/integration/programs"
)

func main() {
	syscall.Umask(0o022) // as root, the tests run some programs as other users
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	switch {
	case len(args) > 1 && args[0] == "unpack":
		return unpack(suite{args[1], args[2:]}, out)
	case len(args) > 1 && args[0] == "install-command":
		if _, packages := (suite{args[1], args[2:]}).missingRequirements(); len(packages) > 0 {
			fmt.Fprintln(out, installCommand(packages))
		}
	case len(args) == 1 && args[0] == "path":
		fmt.Fprintln(out, programs.Path())
	case len(args) == 1 && args[0] == "cache":
		fmt.Fprintln(out, programs.CacheDir())
	default:
		return errors.New("usage: prepare unpack|install-command TARGET [SERVICE...], or prepare path|cache")
	}
	return nil
}

func unpack(s suite, out io.Writer) error {
	names, packages := s.missingRequirements()
	bundles := s.missingBundles()
	if len(packages) == 0 && len(bundles) == 0 {
		return nil
	}
	if _, err := exec.LookPath("apt-get"); err != nil {
		for _, b := range bundles {
			names = append(names, b.Names()...)
		}
		return fmt.Errorf("these tests need programs that are missing, and there is no apt to download them: %s\n"+
			"hint: install them, or run the tests that only need Go: make check", strings.Join(names, ", "))
	}
	if len(packages) > 0 {
		return fmt.Errorf("these tests need programs that have to be installed: %s\nhint: %s", strings.Join(names, ", "), installCommand(packages))
	}
	fmt.Fprintf(out, "Downloading the missing programs into %s. Nothing gets installed.\n", programs.CacheDir())
	if err := programs.Unpack(bundles, out); err != nil {
		return fmt.Errorf("%w\nhint: check that apt can reach its sources and try again, or run the tests that only need Go: make check", err)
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
