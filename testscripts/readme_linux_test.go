//go:build testall

package testscripts

import (
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/integration"
)

// TestReadmeWorksWhenPasted types every command of the README except "make test" into one terminal, unchanged, as an
// ordinary user in a fresh clone. Only a command for which the README shows an error may fail.
func TestReadmeWorksWhenPasted(t *testing.T) {
	integration.NeedsRoot(t)
	integration.NeedsNamespaces(t)
	user := startReader(t, exec.Command("unshare", "--mount", "--uts", "testdata/hosts/newcomer", t.TempDir(), strconv.Itoa(ordinaryUser)), 80)
	user.patience = buildPatience
	for _, block := range codeBlocks(read(t, readme)) {
		if block.language == "text" || block.language == "crontab" {
			continue // not meant for a shell
		}
		shown := transcriptSteps(block.text)
		for i, command := range pastedCommands(t, block) {
			output, code := user.enter(command)
			want := 0
			if strings.Contains(block.text, command+"\ndlock: error: ") {
				want = 75
			}
			if code != want {
				t.Fatalf("%s: exit code %d, want %d:\n%s", command, code, want, output)
			}
			if block.language == "console" {
				shown[i].compare(t, output)
			}
		}
	}
}

// pastedCommands returns the commands that a reader copies from a block.
func pastedCommands(t *testing.T, block codeBlock) []string {
	line := map[string]string{"sh": `(?m)^(.+)$`, "console": `(?m)^\$ (.+)$`}[block.language]
	commands := submatches(block.text, line)
	if len(commands) == 0 || slices.ContainsFunc(commands, urlHost.MatchString) {
		t.Fatalf("a block for pasting needs commands, and must not name a server:\n%s", block.text)
	}
	return slices.DeleteFunc(commands, func(command string) bool { return command == "make test" })
}

// buildPatience is enough to compile dlock with an empty cache.
const buildPatience = 20 * time.Minute
