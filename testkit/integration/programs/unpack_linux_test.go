package programs

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
)

// repository builds two packages, and configures apt for a host that has the second one, and a third that conflicts.
const repository = `
umask 022
package() {
	mkdir -p $1/DEBIAN
	printf 'Package: %s\nVersion: 1\nArchitecture: all\nMaintainer: dlock\nDescription: test\n%s\n' $1 "$2" >$1/DEBIAN/control
	dpkg-deb --root-owner-group --build $1 $1.deb
	cat $1/DEBIAN/control >>Packages
	printf 'Filename: ./%s.deb\nSize: %s\nSHA256: %s\n\n' $1 $(wc -c <$1.deb) $(sha256sum <$1.deb | cut -c1-64) >>Packages
}
mkdir -p demo/usr/sbin settings/etc etc/apt.conf.d etc/preferences.d
printf '#!/bin/sh\ncat "$0.conf"; echo "$@"\n' >demo/usr/sbin/demo-server
cp demo/usr/sbin/demo-server demo/usr/sbin/demo-setup
chmod 4755 demo/usr/sbin/*
ln -s /etc/demo.conf demo/usr/sbin/demo-server.conf
echo configured >settings/etc/demo.conf
package demo 'Depends: settings'
package settings 'Conflicts: rival'
printf 'Package: %s\nStatus: hold ok installed\nVersion: 1\nArchitecture: all\n\n' settings rival >status
echo "deb [trusted=yes] copy:$PWD ./" >etc/sources.list
echo "APT::Update::Post-Invoke { \"touch $PWD/hooked\"; };" >etc/apt.conf.d/hook
echo "Dir::Etc \"$PWD/etc\"; Dir::State::status \"$PWD/status\"; APT::Sandbox::User \"root\";" >apt.conf
`

// useRepository makes demo-server the only bundle, with an empty cache. It returns the directory with the archives.
func useRepository(t *testing.T) string {
	integration.NeedsDebian(t)
	dir := t.TempDir()
	c := exec.Command("sh", "-ec", repository)
	c.Dir = dir
	_, err := output(c)
	check(t, err)
	t.Setenv("APT_CONFIG", filepath.Join(dir, "apt.conf"))
	t.Setenv("DLOCK_TEST_SERVERS", filepath.Join(t.TempDir(), "my cache"))
	original := Bundles
	t.Cleanup(func() { Bundles = original })
	Bundles = []Bundle{{Packages: []string{"demo"}, programs: []program{{name: "demo-server", args: "last"}, {name: "demo-setup"}}}}
	return dir
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func unpackDemo(progress io.Writer) error {
	u := Unpacker{Progress: progress}
	defer u.Close()
	return u.Unpack(Bundles[0])
}

func wantServer(t *testing.T, want string) {
	t.Helper()
	path, err := Find("demo-server")
	check(t, err)
	if got, err := output(exec.Command(path, "first")); got != want {
		t.Errorf("the server printed %q, %v; want %q", got, err, want)
	}
}

const unpackedOutput = "configured\nfirst last\n"

func TestUnpackLeavesTheHostAlone(t *testing.T) {
	dir := useRepository(t)
	check(t, unpackDemo(io.Discard))
	wantServer(t, unpackedOutput)
	if exists(filepath.Join(dir, "hooked")) {
		t.Error("apt ran one of the host's hooks")
	}
	info, err := os.Stat(filepath.Join(Bundles[0].root(), "usr/sbin/demo-server"))
	check(t, err)
	if info.Mode()&fs.ModeSetuid != 0 {
		t.Error("the cache has a setuid program")
	}
}

func TestUnpackAfterAnInterruption(t *testing.T) {
	archive := filepath.Join(useRepository(t), "settings.deb")
	whole, err := os.ReadFile(archive)
	check(t, err)
	check(t, os.WriteFile(archive, whole[:len(whole)/2], 0o644))
	if err := unpackDemo(io.Discard); err == nil || Bundles[0].Available() {
		t.Fatalf("half a download gave the error %v, and available = %v", err, Bundles[0].Available())
	}
	check(t, os.WriteFile(archive, whole, 0o644))
	check(t, os.MkdirAll(filepath.Join(CacheDir(), "apt/work/bundle/bin/demo-server"), 0o755))
	check(t, unpackDemo(io.Discard))
	wantServer(t, unpackedOutput)
}

func TestConcurrentRunsUnpackOnce(t *testing.T) {
	useRepository(t)
	var progress [2]strings.Builder
	var runs sync.WaitGroup
	for i := range progress {
		runs.Go(func() {
			if err := unpackDemo(&progress[i]); err != nil {
				t.Error(err)
			}
		})
	}
	runs.Wait()
	if got := fmt.Sprint(&progress[0], &progress[1]); strings.Count(got, "demo") != 1 {
		t.Errorf("the runs printed %q", got)
	}
	wantServer(t, unpackedOutput)
}

func TestOnlyACompleteInstallationReplacesTheCache(t *testing.T) {
	useRepository(t)
	check(t, unpackDemo(io.Discard))
	host := t.TempDir()
	t.Setenv("PATH", host+":"+os.Getenv("PATH"))
	for _, name := range Bundles[0].Names() {
		wantServer(t, unpackedOutput)
		check(t, os.WriteFile(filepath.Join(host, name), []byte("#!/bin/sh\necho installed\n"), 0o755))
	}
	wantServer(t, "installed\n")
}

func TestUnpackGoesOnAfterAMissingPackage(t *testing.T) {
	useRepository(t)
	u := Unpacker{Progress: io.Discard}
	defer u.Close()
	err := u.Unpack(Bundle{Packages: []string{"absent"}, programs: []program{{name: "absent"}}})
	if err == nil || !strings.Contains(err.Error(), "don't provide absent\n") {
		t.Errorf("got %v", err)
	}
	check(t, u.Unpack(Bundles[0]))
	wantServer(t, unpackedOutput)
}

func TestPackageReplacesAnOldInstallation(t *testing.T) {
	useRepository(t)
	Bundles[0].oldest = version{3, 10}
	host := t.TempDir()
	t.Setenv("PATH", host+":"+os.Getenv("PATH"))
	for _, name := range Bundles[0].Names() {
		check(t, os.WriteFile(filepath.Join(host, name), []byte("#!/bin/sh\necho demo 3.9\n"), 0o755))
	}
	if Bundles[0].CheckVersion() == nil {
		t.Error("3.9 counts as 3.10 or later")
	}
	check(t, unpackDemo(io.Discard))
	check(t, Bundles[0].CheckVersion())
	wantServer(t, unpackedOutput)
}

func TestChosenServerIsNotReplaced(t *testing.T) {
	useRepository(t)
	Bundles[0].oldest = version{3, 10}
	check(t, unpackDemo(io.Discard))
	chosen := t.TempDir()
	t.Setenv("PATH", chosen+":"+os.Getenv("PATH"))
	t.Setenv("DLOCK_TEST_CHOSEN", chosen)
	server := filepath.Join(chosen, Bundles[0].Names()[0])
	check(t, os.WriteFile(server, []byte("#!/bin/sh\necho demo 3.9\n"), 0o755))
	check(t, Bundles[0].CheckVersion())
	if found, err := Find(filepath.Base(server)); found != server {
		t.Errorf("found %q, %v", found, err)
	}
	if !strings.HasPrefix(Path(), chosen+":") {
		t.Errorf("scripts get PATH=%s", Path())
	}
}
