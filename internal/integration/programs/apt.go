package programs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// apt downloads packages from the host's sources, and checks their signatures as usual. It keeps all its state in dir.
type apt struct {
	dir       string
	updateErr error // one broken source is harmless, but it may explain a missing package
}

// aptConfig makes apt believe that nothing is installed. So each bundle gets all its libraries, conflicts with none of
// the host's packages, and keeps working when those change. The host's hooks would write to system directories.
const aptConfig = `Dir::State "%[1]s";
Dir::State::lists "%[1]s/lists";
Dir::State::status "/dev/null";
Dir::Cache "%[1]s";
Dir::Cache::archives "%[1]s/archives";
Dir::Cache::pkgcache "pkgcache.bin";
Dir::Log "%[1]s";
APT::Install-Recommends "false";
APT::Install-Suggests "false";
#clear Acquire::Languages;
Acquire::Languages "none";
#clear APT::Update;
#clear APT::Install;
#clear AptCli::Hooks;
`

// newApt fetches the package lists into dir.
func newApt(dir string) (apt, error) {
	a := apt{dir: dir}
	for _, name := range []string{"lists", "archives"} {
		if err := os.MkdirAll(filepath.Join(dir, name, "partial"), 0o755); err != nil {
			return a, err
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "apt.conf"), fmt.Appendf(nil, aptConfig, dir), 0o644); err != nil {
		return a, err
	}
	_, a.updateErr = a.run("update", "-o", "APT::Update::Error-Mode=any")
	return a, nil
}

// download returns the archives of packages and their dependencies. It leaves out the C library, which has to match the
// host's dynamic linker.
func (a apt) download(packages []string) (archives []string, err error) {
	plan, err := a.run(append([]string{"install", "--simulate"}, packages...)...)
	if err != nil {
		return nil, errors.Join(a.updateErr, err)
	}
	var names []string
	for line := range strings.Lines(plan) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "Inst" && words[1] != "libc6" {
			names = append(names, words[1])
		}
	}
	if _, err := a.run(append([]string{"download"}, names...)...); err != nil {
		return nil, err
	}
	for _, name := range names {
		archive, err := firstMatch(a.dir, name+"_*.deb")
		if err != nil {
			return nil, err
		}
		archives = append(archives, filepath.Join(a.dir, archive))
	}
	return archives, nil
}

func (a apt) run(args ...string) (string, error) {
	c := exec.Command("apt-get", append([]string{"-qq", "-c", "apt.conf"}, args...)...)
	c.Dir = a.dir
	return output(c)
}

func output(c *exec.Cmd) (string, error) {
	out, err := c.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", c.Args[0], err, strings.TrimSpace(string(out)))
	}
	return string(out), nil
}
