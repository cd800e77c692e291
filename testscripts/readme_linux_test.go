//go:build testall

package testscripts

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/internal/integration"
	"github.com/dlock/dlock/internal/proc"
)

// TestReadmeWorksWhenPasted types every command of the README except "make test" into one terminal, unchanged, as an
// ordinary user in a fresh clone. Only a command for which the README shows an error may fail.
func TestReadmeWorksWhenPasted(t *testing.T) {
	integration.NeedsRoot(t)
	integration.NeedsNamespaces(t)
	user := startNewcomer(t)
	for _, block := range codeBlocks(read(t, readme)) {
		if block.language == "text" || block.language == "crontab" {
			continue // not meant for a shell
		}
		var screen strings.Builder
		for _, command := range pastedCommands(t, block) {
			output, code := user.enter(command)
			want := 0
			if strings.Contains(block.text, command+"\ndlock: error: ") {
				want = 75
			}
			if code != want {
				t.Fatalf("%s: exit code %d, want %d:\n%s", command, code, want, output)
			}
			fmt.Fprintf(&screen, "$ %s\n%s", command, output)
		}
		if block.language == "console" {
			compareTranscript(t, ifThereIsRoom.ReplaceAllString(screen.String(), ""), block.text)
		}
	}
}

// ifThereIsRoom matches what the table of dlock inspect only shows when the times and the PID happen to be short.
var ifThereIsRoom = regexp.MustCompile(`, took \S+`)

// pastedCommands returns the commands that a reader copies from a block.
func pastedCommands(t *testing.T, block codeBlock) []string {
	line := map[string]string{"sh": `(?m)^(.+)$`, "console": `(?m)^\$ (.+)$`}[block.language]
	commands := submatches(block.text, line)
	if len(commands) == 0 || slices.ContainsFunc(commands, urlHost.MatchString) {
		t.Fatalf("a block for pasting needs commands, and must not name a server:\n%s", block.text)
	}
	return slices.DeleteFunc(commands, func(command string) bool { return command == "make test" })
}

// newcomer is the terminal of a user who has just cloned the repository.
type newcomer struct{ *terminal }

func startNewcomer(t *testing.T) newcomer {
	shell := exec.Command("unshare", "--mount", "--uts", "testdata/hosts/newcomer", t.TempDir(), strconv.Itoa(ordinaryUser))
	tty, err := pty.StartWithSize(shell, &pty.Winsize{Rows: 24, Cols: 80})
	if err != nil {
		t.Fatal(err)
	}
	user := newcomer{&terminal{t: t, tty: tty, shell: shell.Process.Pid}}
	t.Cleanup(func() {
		for _, p := range user.processes() {
			_ = syscall.Kill(p.PID, syscall.SIGKILL)
		}
		_ = shell.Process.Kill()
		_ = shell.Wait()
		tty.Close()
	})
	go user.read()
	user.awaitPrompt(patience)
	return user
}

// buildPatience is enough to compile dlock with an empty cache.
const buildPatience = 20 * time.Minute

// enter types a command. Like a person, it lets a job in the background start before it goes on.
func (user newcomer) enter(command string) (output string, exitCode int) {
	user.typed(command + "\n")
	output, exitCode = user.awaitPrompt(buildPatience)
	for _, job := range submatches(command, ` -- (.*) &$`) {
		user.until(job+" runs", func() bool {
			return slices.ContainsFunc(user.processes(), func(p proc.Process) bool { return proc.Command(p.PID) == job })
		})
	}
	return output, exitCode
}

var (
	newcomerPrompt = regexp.MustCompile(`(?s)^(.*?)\[exit code (\d+)\] `)
	// notOutput matches colors, carriage returns, and what the shell says about its background jobs.
	notOutput = regexp.MustCompile(`(?m)\x1b\[[\d;]*\w|\r|^\[\d+\].*\n`)
)

// awaitPrompt returns what was printed before the next prompt, and the exit code that the prompt shows.
func (user newcomer) awaitPrompt(limit time.Duration) (output string, exitCode int) {
	var m []string
	if !backendtest.Poll(limit, func() bool {
		m = newcomerPrompt.FindStringSubmatch(user.text()[user.seen:])
		return m != nil
	}) {
		user.t.Fatalf("no prompt appears; the screen:\n%s", user.text())
	}
	user.seen += len(m[0])
	exitCode, _ = strconv.Atoi(m[2]) // only digits match
	return notOutput.ReplaceAllString(m[1], ""), exitCode
}

// processes lists what the shell has started.
func (user newcomer) processes() []proc.Process {
	list, err := proc.List()
	if err != nil {
		user.t.Error(err)
	}
	return proc.Descendants(list, user.shell, nil)
}
