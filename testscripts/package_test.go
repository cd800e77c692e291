//go:build full

package testscripts

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration"
)

// packages has the program as it is released, and the packages made of it.
var packages = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(filepath.Dir(binDir), "packages")
	if out, err := exec.Command("../tools/package", dir, "1.2.3").CombinedOutput(); err != nil {
		return "", fmt.Errorf("tools/package: %w\n%s", err, out)
	}
	return dir, nil
})

// released returns that directory. What is packaged is looked at, so that a change of it
// runs these tests again.
func released(t *testing.T) string {
	t.Helper()
	for _, pattern := range []string{"goreleaser.yaml", "tools/package", "tools/compress-man", "tools/nfpm/*", "man/*", "completions/*"} {
		files, err := filepath.Glob("../" + pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %d files, %v", pattern, len(files), err)
		}
		for _, file := range files {
			if _, err := os.ReadFile(file); err != nil {
				t.Fatal(err)
			}
		}
	}
	dir, err := packages()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// host is the command that runs a script of testdata/hosts on a host of its own, with the
// package installed. The host sees dir as /mnt.
func host(t *testing.T, name, dir, script string) (program string, args []string) {
	t.Helper()
	path, err := filepath.Abs("testdata/hosts/host")
	if err != nil {
		t.Fatal(err)
	}
	return daemon.Find(t, "unshare", "apt-get install util-linux"), append(slices.Clone(namespaces), path, name, dir, script)
}

// namespaces are unshare's flags for a host whose processes end with it.
var namespaces = []string{"--mount", "--uts", "--pid", "--fork", "--kill-child"}

// shared makes a directory for hosts, with the package in it.
func shared(t *testing.T) string {
	t.Helper()
	packages := released(t)
	dir := daemon.Dir(t)
	debs, err := filepath.Glob(packages + "/dlock_*.deb")
	if err != nil || len(debs) != 1 {
		t.Fatalf("Debian packages: %q, %v", debs, err)
	}
	if err := os.Link(debs[0], filepath.Join(dir, filepath.Base(debs[0]))); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestPackageIsInstalled(t *testing.T) {
	t.Parallel()
	integration.NeedsRoot(t)
	program, args := host(t, "installed", shared(t), "installed")
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// A host shares the machine's network, so it must not see the URL of the user's server.
func TestHostHidesTheMachinesSettings(t *testing.T) {
	integration.NeedsRoot(t)
	// This mount makes the overlay look as it does on a machine that has the file.
	const mount = `#!/bin/sh -e
PATH=${PATH#*:}
mount "$@"
[ "$2" = overlay ] || exit 0
for root; do :; done
[ -e "$root/etc/dlock" ] || { mkdir "$root/etc/dlock"; echo redis://db.invalid >"$root/etc/dlock/backend"; }
echo configured
`
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "mount"), []byte(mount), 0o755); err != nil {
		t.Fatal(err)
	}
	program, args := host(t, "unconfigured", shared(t), "unconfigured")
	c := exec.Command(program, args...)
	c.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "HOME="+bin, "XDG_CONFIG_HOME="+bin)
	if out, err := c.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("configured")) {
		t.Errorf("%v\n%s", err, out)
	}
}

// The image from scratch has dlock alone: as process 1 it needs no more than what each
// container has.
func TestProcess1FromScratch(t *testing.T) {
	t.Parallel()
	integration.NeedsRoot(t)
	program, err := os.ReadFile(filepath.Join(released(t), "dlock"))
	if err != nil {
		t.Fatal(err)
	}
	image := t.TempDir()
	for _, dir := range []string{"usr/bin", "proc", "dev"} {
		if err := os.MkdirAll(filepath.Join(image, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(image, "usr/bin/dlock"), program, 0o755); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	defer cancel()
	c := exec.CommandContext(ctx, "unshare", append(slices.Clone(namespaces), "sh", "-euc",
		`mount -t proc proc "$1/proc"; mount --rbind /dev "$1/dev"; exec chroot "$1" /usr/bin/dlock run worker -- dlock inspect worker`, "sh", image)...)
	c.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	out, err := c.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("(pid 1)")) {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestManualPagesAreGoodRoff reads the manual pages as mandoc does.
func TestManualPagesAreGoodRoff(t *testing.T) {
	mandoc := daemon.Find(t, "mandoc", "apt-get install mandoc")
	pages, err := filepath.Glob("../man/*.1")
	if err != nil || len(pages) == 0 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	out, _ := exec.Command(mandoc, append([]string{"-Tlint", "-Wwarning"}, pages...)...).CombinedOutput()
	for line := range strings.Lines(string(out)) {
		if !strings.Contains(line, `missing date, using ""`) { // it is left out
			t.Error(strings.TrimSpace(line))
		}
	}
}
