package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/integration/goserver"
	"github.com/dlock/dlock/testkit/integration/programs"
)

// preparation gets the programs of a suite, and collects those that it goes without.
type preparation struct {
	suite
	progress io.Writer

	gaps        []integration.Gap
	lastDetails string // without a network, every download fails in the same way
}

func (p *preparation) provide() error {
	if err := p.unpack(); err != nil {
		return err
	}
	for _, server := range []goserver.Server{goserver.Consul, goserver.S3} {
		names := []string{server.Service}
		if !p.covers(names) {
			continue
		}
		if err := p.tolerate(server.Prepare(), integration.Gap{Programs: names, Services: names}); err != nil {
			return err
		}
	}
	if !p.covers(commandLine) {
		return nil
	}
	_, err := programs.FindInstalled("git")
	return p.tolerate(err, integration.Gap{Programs: []string{"git"}})
}

func (p *preparation) unpack() error {
	if names, packages := p.missingRequirements(); len(names) > 0 {
		hint := installCommand(packages)
		if _, err := exec.LookPath("apt-get"); err != nil {
			hint = "install them, or run the tests that only need Go: make check"
		}
		return fmt.Errorf("these tests need programs that have to be installed: %s\nhint: %s", strings.Join(names, ", "), hint)
	}
	unpacker := programs.Unpacker{Progress: p.progress}
	defer unpacker.Close()
	for _, b := range p.bundles() {
		gap := integration.Gap{Programs: b.Names()}
		if b.Server {
			gap.Services = slices.DeleteFunc(slices.Clone(b.Services), p.needsNoServer)
		}
		if err := p.tolerate(obtain(&unpacker, b), gap); err != nil {
			return err
		}
	}
	return nil
}

func obtain(unpacker *programs.Unpacker, b programs.Bundle) error {
	if b.RefusesRoot && integration.IsRestrictedRoot() {
		return fmt.Errorf("%s doesn't run as root, and this root can't act as another user", b.Packages[0])
	}
	err := unpacker.Unpack(b)
	return cmp.Or(b.CheckVersion(), err) // an old version is the reason why a download was needed
}

// tolerate turns an error into a gap if the suite may go without the program, and otherwise returns it with a hint.
func (p *preparation) tolerate(err error, gap integration.Gap) error {
	if err == nil {
		return nil
	}
	servicesRequired := len(p.services) > 0 || os.Getenv("ALL_SERVICES") == "1"
	if p.target != "test" || (servicesRequired && len(gap.Services) > 0) {
		return fmt.Errorf("%w\nhint: to test only what this machine can, run: make test BACKEND= ALL_SERVICES=", err)
	}
	reason, details, _ := strings.Cut(err.Error(), "\n")
	fmt.Fprintf(p.progress, "Leaving out some tests: %s.\n", reason)
	if details != "" && details != p.lastDetails {
		fmt.Fprintln(p.progress, details)
		p.lastDetails = details
	}
	gap.Reason = reason
	p.gaps = append(p.gaps, gap)
	return nil
}
