package version

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
)

func TestFromModule(t *testing.T) {
	for module, want := range map[string]string{
		"":                                     number + "-dev",
		"(devel)":                              number + "-dev",
		"v1.2.3":                               "1.2.3",
		"v1.2.3-rc.1":                          "1.2.3-rc.1",
		"v1.2.3+dirty":                         "1.2.3+dirty",
		"v0.0.0-20261227101500-0123456789ab":   number + "-20261227101500.g0123456789ab",
		"v0.4.1-0.20261227101500-0123456789ab": number + "-20261227101500.g0123456789ab",
		"v0.0.0-20261227101500-0123456789ab+dirty": number + "-20261227101500.g0123456789ab.dirty",
	} {
		if got := fromModule(module); got != want {
			t.Errorf("%q: got %s, want %s", module, got, want)
		}
	}
}

func TestOnlyThisNumberCanBeReleased(t *testing.T) {
	for tag, want := range map[string]bool{"v" + number: true, "v" + number + "-rc.1": true, "v" + number + "0": false, "v0.4.0": false} {
		if out, err := exec.Command("../../tools/release-notes", tag).CombinedOutput(); (err == nil) != want {
			t.Errorf("%s: %v\n%s", tag, err, out)
		}
	}
}

func TestPackagesSortByAge(t *testing.T) {
	integration.NeedsDebian(t)
	dir := t.TempDir()
	if out, err := exec.Command("sh", "-c", `cd ../.. && cp --parents tools/version internal/version/version.go "$0"`, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	const commit = `commit() { git add .; GIT_COMMITTER_DATE=$1T00:00:00Z git -c user.name=a -c user.email=a@b commit -qm a --allow-empty; }; `
	versionAfter := func(script string) string {
		c := exec.Command("sh", "-ec", commit+script+"; sh tools/version")
		c.Dir = dir
		c.Env = []string{"PATH=" + os.Getenv("PATH")} // without the user's settings for git
		out, err := c.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	if got := versionAfter("true"); got != fromModule("") {
		t.Errorf("without git, the version is %s", got)
	}
	older := "0.9.0+20261231000000.g0123456789ab" // as text, it would come after 0.10.0
	for _, step := range []struct{ script, suffix string }{
		{"git init -qb main; commit 2027-01-01", `-20270101000000\.g[0-9a-f]{12}`},
		{"echo >>tools/version", `-20270101000000\.g[0-9a-f]{12}\.dirty`},
		{"commit 2027-01-02", `-20270102000000\.g[0-9a-f]{12}`},
		{"git tag v" + number, ``},
		{"commit 2027-01-03", `\+20270103000000\.g[0-9a-f]{12}`},
	} {
		got := versionAfter(step.script)
		if !regexp.MustCompile("^" + number + step.suffix + "$").MatchString(got) {
			t.Errorf("after %s, the version is %s", step.script, got)
		}
		newer := strings.Replace(got, "-", "~", 1) // as in a package
		if err := exec.Command("dpkg", "--compare-versions", older, "lt", newer).Run(); err != nil {
			t.Errorf("%s does not sort before %s: %v", older, newer, err)
		}
		older = newer
	}
}

// goreleaser publishes the first of a commit's tags, as git sorts them with the configured suffix.
func TestFinalTagBeatsItsCandidate(t *testing.T) {
	integration.Needs(t, "git")
	const script = `suffix=$(sed -n 's/^  prerelease_suffix: "\(.*\)"/\1/p' ../../goreleaser.yaml)
		cd "$0"; git init -qb main; git -c user.name=a -c user.email=a@b commit -qm a --allow-empty
		git tag v1.2.3-rc.1; git tag v1.2.3
		git -c versionsort.suffix="$suffix" tag --points-at HEAD --sort -version:refname`
	c := exec.Command("sh", "-ec", script, t.TempDir())
	c.Env = []string{"PATH=" + os.Getenv("PATH")}
	if out, err := c.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), "v1.2.3\n") {
		t.Errorf("%v\n%s", err, out)
	}
}
