// Suite runs the tests of "make test" and "make full" in parts, and gives a verdict for each part.
// docs/development/testing.md describes the parts.
//
//	suite [-list | -n | -serial] test [SERVICE...]
//	suite [-list | -n | -serial] full [PART...]
//
// It runs in the top directory, with the variables that the Makefile sets.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
)

var (
	list   = flag.Bool("list", false, "list the parts")
	dryRun = flag.Bool("n", false, "print the commands, and run none")
	serial = flag.Bool("serial", false, "run one package at a time")
)

func main() {
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 || (args[0] != "test" && args[0] != "full") {
		return errors.New("usage: suite [-list | -n | -serial] test|full [NAME...]")
	}
	target, names := args[0], args[1:]
	packages, err := readPackages(".")
	if err != nil {
		return err
	}
	s := &session{out: os.Stdout, execute: execute, serial: *serial}
	if target == "full" {
		s.memory = newMemory(".")
		s.repeat = len(names) > 0
		s.parts, err = choose(fullParts(packages), names)
	} else {
		s.parts, err = chooseTestParts(packages, names)
	}
	switch {
	case err != nil:
		return err
	case *list:
		return s.list()
	case *dryRun:
		s.printCommands()
		return nil
	}
	if err := install(target, names); err != nil {
		return err
	}
	if failed := s.run(); len(failed) > 0 {
		variable := map[string]string{"test": "BACKEND", "full": "PARTS"}[target]
		return fmt.Errorf("to repeat what failed: make %s %s='%s'", target, variable, strings.Join(failed, " "))
	}
	return nil
}

// chooseTestParts returns the named parts of "make test". Kubernetes is a part only if it is named, since its API server
// needs micromamba.
func chooseTestParts(packages []goPackage, names []string) ([]part, error) {
	if len(names) == 0 {
		return testParts(packages, debianServices), nil
	}
	return choose(testParts(packages, allServices), names)
}

// choose returns the named parts, or all without names.
func choose(parts []part, names []string) ([]part, error) {
	if len(names) == 0 {
		return parts, nil
	}
	var known []string
	for _, p := range parts {
		known = append(known, p.name)
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			slices.Sort(known)
			return nil, fmt.Errorf("no tests for %q: use one of %s", name, strings.Join(known, ", "))
		}
	}
	return slices.DeleteFunc(parts, func(p part) bool { return !slices.Contains(names, p.name) }), nil
}

// install installs the Debian packages that are missing.
func install(target string, names []string) error {
	c := command{"tools/install-deps", target}
	if target == "test" && !slices.Contains(names, core) && !slices.Contains(names, cli) {
		c = append(c, names...)
	}
	process := c.process()
	process.Stdin, process.Stdout, process.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := process.Run(); err != nil {
		return fmt.Errorf("%s: %w", c, err)
	}
	return nil
}
