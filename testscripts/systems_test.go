package testscripts

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/dlock/dlock/testkit/integration"
)

// hasLinuxTools is the condition [linux-tools] of the scripts: this system has /proc, util-linux and GNU's coreutils.
// Integration tests on Linux fail without them, and do not skip.
func hasLinuxTools() bool {
	_, err := exec.LookPath("setsid")
	return runtime.GOOS == "linux" && (err == nil || integration.Enabled())
}

// provideFlock lets dlock take the place of flock(1) on a system without it. Many tests use it to detect an overlap.
func provideFlock() error {
	if _, err := exec.LookPath("flock"); err == nil {
		return nil
	}
	return os.Symlink("dlock", filepath.Join(binDir, "flock"))
}

var (
	usesProcps = regexp.MustCompile(`\b(ps -|pgrep|pkill)`)
	asRoot     = regexp.MustCompile(`(?m)^\[root\]`)
	asUser     = regexp.MustCompile(`(?m)^\[!root\]`)
)

// needsProcps skips a test on a host without ps and its relatives. Unlike integration.Needs, it lets plain go test use them.
func needsProcps(t testing.TB) {
	for _, program := range []string{"ps", "pgrep", "pkill"} {
		integration.SkipIfUnavailable(t, program)
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs ps, pgrep and pkill")
		}
	}
}

// checkScriptNeeds skips the script that t is named after if the host lacks a program or a privilege that it uses.
// It also reports lines that only root runs, unless the script has a replacement for each.
func checkScriptNeeds(t testing.TB, files []string) {
	i := slices.IndexFunc(files, func(file string) bool { return filepath.Base(file) == filepath.Base(t.Name())+".txtar" })
	script, err := os.ReadFile(files[i])
	if err != nil {
		t.Fatal(err)
	}
	if usesProcps.Match(script) {
		needsProcps(t)
	}
	if integration.IsRestrictedRoot() && (asRoot.Match(script) || bytes.Contains(script, []byte("setpriv"))) {
		integration.NeedsRoot(t)
	}
	if bytes.Contains(script, []byte("strace ")) {
		integration.SkipIfUnavailable(t, "strace")
	}
	if os.Geteuid() != 0 && len(asRoot.FindAll(script, -1)) > len(asUser.FindAll(script, -1)) {
		t.Attr(integration.LeftOut, "needs root")
	}
}

var (
	linuxTool = regexp.MustCompile(`\b(setsid|prlimit|unshare|timeout -|stat -c|script -q|date -d|sed -i|head -c \d+M|BASHPID)|/proc/|/dev/full`)
	// idleOnAMac matches a line that runs no program in a plain "go test" on macOS, and endOnAMac one that ends the script there.
	idleOnAMac = regexp.MustCompile(`^(#|(! )?std(out|err) |\[(linux|linux-tools|root|integration|!portable)\])`)
	endOnAMac  = regexp.MustCompile(`^\[(!linux|!linux-tools|!root|!integration|!namespaces|portable)\] (skip|stop)`)
)

func TestScriptsDeclareLinuxTools(t *testing.T) {
	for _, path := range slices.Concat(scripts(t, "all"), scripts(t, "command"), scripts(t, "file")) {
		script := txtar.Parse([]byte(read(t, path)))
		for i, line := range strings.Split(string(script.Comment), "\n") {
			if endOnAMac.MatchString(line) {
				break
			}
			if tool := linuxTool.FindString(withFiles(line, script)); tool != "" && !idleOnAMac.MatchString(line) {
				t.Errorf("%s:%d: macOS lacks %q; write \"[!linux-tools] stop\" before it", path, i+1, tool)
				break
			}
		}
	}
}

// withFiles returns a line of a script, followed by the shell scripts that it runs.
func withFiles(line string, script *txtar.Archive) string {
	text := line
	for _, f := range script.Files {
		if regexp.MustCompile(`(sh |\./)` + regexp.QuoteMeta(f.Name) + `\b`).MatchString(line) {
			text += "\n" + string(f.Data)
		}
	}
	return text
}
