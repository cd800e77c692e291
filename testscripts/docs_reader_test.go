package testscripts

import (
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
)

// reader is the terminal of someone who types the manual's commands.
type reader struct {
	*terminal
	patience time.Duration // for one command
}

// startReader starts an interactive shell, which must have no echo, and the prompt "[exit code $?] ".
func startReader(t *testing.T, shell *exec.Cmd, columns uint16) reader {
	tty, err := pty.StartWithSize(shell, &pty.Winsize{Rows: 24, Cols: columns})
	if err != nil {
		t.Fatal(err)
	}
	user := reader{&terminal{t: t, tty: tty, shell: shell.Process.Pid}, patience}
	t.Cleanup(func() {
		for _, p := range user.processes() {
			_ = syscall.Kill(p.PID, syscall.SIGKILL)
		}
		_ = shell.Process.Kill()
		_ = shell.Wait()
		tty.Close()
	})
	go user.read()
	user.awaitText(readerPrompt)
	user.seen = len(user.text())
	return user
}

var (
	readerPrompt     = regexp.MustCompile(`\[exit code (\d+)\] `)
	promptOrQuestion = regexp.MustCompile(readerPrompt.String() + `|\[y/N\] `)
	waitingLine      = regexp.MustCompile(`: waiting: .*\n`)
	progressBar      = regexp.MustCompile(`\[[#.]{20}\][^\r]*`)
	colors           = regexp.MustCompile(`\x1b\[[\d;]*\w|\r`)
	// notOutput matches what the shell says about its background jobs, and what dlock only says on a slow machine.
	notOutput = regexp.MustCompile(`(?m)^\[\d+\].*\n|dlock: .*(still waiting after|no answer from).*\n`)
)

// enter types a command, and agrees if it asks. Like a person, it lets a job in the background get its lock or join the queue
// before it goes on. Such a job must run sleep. A server needs no such wait, because dlock retries.
func (user reader) enter(command string) (output string, exitCode int) {
	inBackground, sleepers := strings.Contains(command, "dlock ") && strings.HasSuffix(command, "&"), 0
	if inBackground {
		sleepers = user.sleepers()
	}
	user.typed(command + "\n")
	if user.awaitText(promptOrQuestion)[1] == "" {
		user.typed("y\n")
	}
	exitCode, _ = strconv.Atoi(user.awaitText(readerPrompt)[1]) // only digits match
	if inBackground {
		user.until(command+" runs or waits", func() bool { return user.sleepers() > sleepers || waitingLine.MatchString(user.unread()) })
	}
	output = user.unread()
	user.seen += len(output)
	for _, noise := range []*regexp.Regexp{readerPrompt, progressBar, colors, notOutput} {
		output = noise.ReplaceAllString(output, "")
	}
	return strings.Replace(output, "[y/N] ", "[y/N] y\n", 1), exitCode
}

func (user reader) unread() string { return user.text()[user.seen:] }

// awaitText returns the first match in the unread text, with its groups.
func (user reader) awaitText(pattern *regexp.Regexp) []string {
	if !backendtest.Poll(user.patience, func() bool { return pattern.MatchString(user.unread()) }) {
		user.t.Fatalf("no prompt appears; the screen:\n%s", user.text())
	}
	return pattern.FindStringSubmatch(user.unread())
}

func (user reader) sleepers() int {
	return len(slices.DeleteFunc(user.processes(), func(p proc.Process) bool { return !strings.HasPrefix(proc.Command(p.PID), "sleep ") }))
}

// processes lists what the shell has started.
func (user reader) processes() []proc.Process {
	list, err := proc.List()
	if err != nil {
		user.t.Error(err)
	}
	return proc.Descendants(list, user.shell, nil)
}
