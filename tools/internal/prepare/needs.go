package main

import (
	"slices"
	"strings"

	"github.com/dlock/dlock/testkit/integration/programs"
)

// requirement is a program or file that only works when it's installed.
type requirement struct {
	name     string
	pkg      string
	services []string // whose tests need it. Empty means all of them
}

const pythonModules = "/usr/lib/python3/dist-packages/"

var (
	// commandLine stands for the tests above the services, which only run when no service is chosen.
	commandLine = []string{"command line"}

	// Even plain "go test" needs these.
	forTest = []requirement{{"bash", "bash", nil}, {"cmp", "diffutils", nil}}

	forTestAll = slices.Concat(forTest, []requirement{
		{"flock", "util-linux", nil},
		{"gcc", "gcc", []string{"redis", "mysql"}}, // builds a library that changes the time
		{"/usr/include/dlfcn.h", "libc6-dev", []string{"redis", "mysql"}},
		{"python3", "python3", []string{"redis", "consul"}},
		{pythonModules + "redis", "python3-redis", []string{"redis"}},
		{"apprise", "apprise", commandLine},
		{"node", "nodejs", commandLine}, // runs the GitHub Action
	})

	forSpeed = slices.Concat(forTestAll, []requirement{{pythonModules + "kazoo", "python3-kazoo", nil}, {"/usr/bin/time", "time", nil}})

	forFull = slices.Concat(forSpeed, []requirement{
		{"mandoc", "mandoc", nil},
		{"man", "man-db", nil},
		{"cron", "cron", nil},
		{"faketime", "faketime", nil},   // lets cron start a nightly line
		{"busybox", "busybox", nil},     // keeps cron's log
		{"promtool", "prometheus", nil}, // tests the alerts of the manual
		{"gunicorn", "gunicorn", nil},
		{"zsh", "zsh", nil},
		{"fish", "fish", nil},
		{"tmux", "tmux", nil}, // the hosts that install dlock's package only see installed programs
		{"pgrep", "procps", nil},
		{"/usr/share/bash-completion/bash_completion", "bash-completion", nil},
		{"javac", "default-jdk-headless", nil},
		{"/usr/share/java/curator-recipes.jar", "libcurator-recipes-java", nil},
		{"chromium", "chromium", nil}, // looks at the page of dlock bench
	})
)

// requirements returns what has to be installed for a make target.
func requirements(target string) []requirement {
	switch target {
	case "test":
		return forTest
	case "speed":
		return forSpeed
	case "full":
		return forFull
	case "test-containers":
		return []requirement{{"ip", "iproute2", nil}, {"openssl", "openssl", nil}, {"dnsmasq", "dnsmasq-base", nil}}
	case "test-systemd":
		return []requirement{
			{"mmdebstrap", "mmdebstrap", nil},
			{"/usr/share/keyrings/debian-archive-keyring.gpg", "debian-archive-keyring", nil},
			{"mke2fs", "e2fsprogs", nil},
			{"qemu-system-x86_64", "qemu-system-x86", nil},
			{"qemu-img", "qemu-utils", nil},
		}
	}
	return forTestAll
}

// suite is a make target, for some services or all.
type suite struct {
	target   string
	services []string
}

func (s suite) covers(services []string) bool {
	if len(s.services) == 0 || len(services) == 0 {
		return true
	}
	return slices.ContainsFunc(s.services, func(setup string) bool {
		service, _, _ := strings.Cut(setup, "-") // redlock-majority is a setup of redlock
		return slices.Contains(services, service)
	})
}

func (s suite) missingRequirements() (names, packages []string) {
	for _, r := range requirements(s.target) {
		if _, err := programs.FindInstalled(r.name); err != nil && s.covers(r.services) {
			names = append(names, r.name)
			packages = append(packages, r.pkg)
		}
	}
	return names, packages
}

func (s suite) bundles() (needed []programs.Bundle) {
	if s.target == "test-systemd" { // its guest has its own programs
		return nil
	}
	for _, b := range programs.Bundles {
		if s.covers(b.Services) && (!b.Long || s.target != "test") {
			needed = append(needed, b)
		}
	}
	return needed
}

// needsNoServer reports whether the suite imitates a service in its own process.
func (s suite) needsNoServer(service string) bool {
	return service == "kubernetes" && !slices.Contains(s.services, service)
}
