package testscripts

import (
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creack/pty"
)

var colours = regexp.MustCompile("\x1b\\[[0-9]*m")

// onTerminal runs a command in a terminal of 80 columns, and returns what it prints, without the colours.
func onTerminal(t *testing.T, c *exec.Cmd) string {
	t.Helper()
	c.Env = append(c.Environ(), "TERM=xterm", "NO_COLOR=")
	tty, err := pty.StartWithSize(c, &pty.Winsize{Rows: 24, Cols: 80})
	if err != nil {
		t.Fatal(err)
	}
	defer tty.Close()
	out, _ := io.ReadAll(tty) // Linux reports the end as an error
	_ = c.Wait()              // callers judge the output
	return colours.ReplaceAllString(strings.ReplaceAll(string(out), "\r\n", "\n"), "")
}

// wantFit fails for a line that the terminal would break. Only an address may be too long, since it must stay whole.
func wantFit(t *testing.T, screen string) {
	t.Helper()
	for line := range strings.Lines(screen) {
		words := strings.Fields(strings.TrimPrefix(line, "lock service:"))
		if widest(line) > 80 && len(words) > 1 {
			t.Errorf("%d columns: %s", widest(line), line)
		}
	}
}

func TestDoctorWrapsOnlyOnATerminal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	piped, err := shell(dir, dir, "dlock doctor").Output()
	if err != nil || widest(string(piped)) <= 80 {
		t.Fatalf("want whole lines for grep, got %v:\n%s", err, piped)
	}
	screen := onTerminal(t, shell(dir, dir, "dlock doctor"))
	wantFit(t, screen)
	check := regexp.MustCompile(`\w+ +file system .*\n( .*\n)*`)
	want := strings.Fields(check.FindString(string(piped)))
	if got := strings.Fields(check.FindString(screen)); len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("want the words %q in:\n%s", want, screen)
	}
}

func TestBenchFitsATerminal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	screen := onTerminal(t, shell(dir, dir, "dlock bench --quiet --duration 100ms --clients 2 --workload contention,processes"))
	wantFit(t, screen)
	if table := `SERVICE +TURNS .* REQUESTS\nfile://\S+\n +\d+ .* -\n`; !regexp.MustCompile(table).MatchString(screen) {
		t.Errorf("want the address above an unbroken row:\n%s", screen)
	}
}

func TestWatchEndsWithQ(t *testing.T) {
	t.Parallel()
	term := newTerminal(t)
	term.typed(`before=$(stty -g); dlock inspect --watch --interval 1h; echo "code $?"; test "$(stty -g)" = "$before"; echo "changed $?"` + "\n")
	term.await("held: 0")
	term.typed("xq")
	term.await("code 0", "changed 0")
}

// A background job that touches the keyboard would be suspended.
func TestWatchKeepsDrawingInTheBackground(t *testing.T) {
	t.Parallel()
	term := newTerminal(t)
	term.typed("dlock inspect --watch --interval 0.1 &\n")
	term.await(slices.Repeat([]string{"held: 0"}, 5)...)
	term.typed(`kill $!; wait $!; echo "code $?"` + "\n")
	term.await("code 143")
}
