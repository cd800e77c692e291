package programs

import (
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
func newApt(dir string) (*apt, error) {
	if err := os.RemoveAll(dir); err != nil { // left by a process that was killed
		return nil, err
	}
	a := &apt{dir: dir}
	for _, name := range []string{"lists", "archives"} {
		if err := os.MkdirAll(filepath.Join(dir, name, "partial"), 0o755); err != nil {
			return nil, err
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "apt.conf"), fmt.Appendf(nil, aptConfig, dir), 0o644); err != nil {
		return nil, err
	}
	// If a firewall drops packets, each retry waits for its timeout on every source.
	_, a.updateErr = a.run("update", "-o", "APT::Update::Error-Mode=any", "-o", "Acquire::Retries=1", "-o", "Acquire::http::Timeout=20")
	return a, nil
}

// download returns the archives of packages and their dependencies. It leaves out the C library, which has to match the
// host's dynamic linker.
func (a apt) download(packages []string) (archives []string, err error) {
	plan, err := a.run(append([]string{"install", "--simulate"}, packages...)...)
	switch {
	case err != nil && a.updateErr != nil:
		return nil, fmt.Errorf("can't download %s, because apt couldn't fetch its package lists\n%w", packages[0], a.updateErr)
	case err != nil:
		return nil, fmt.Errorf("this system's apt sources don't provide %s\n%w", strings.Join(packages, " with "), err)
	}
	var names []string
	for line := range strings.Lines(plan) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "Inst" && words[1] != "libc6" {
			names = append(names, words[1])
		}
	}
	if _, err := a.run(append([]string{"download"}, names...)...); err != nil {
		return nil, fmt.Errorf("the download of %s failed\n%w", packages[0], err)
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
