package testscripts

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/calendar"
	"github.com/dlock/dlock/testkit/integration"
)

// testTranscript types the commands of a console block into a terminal, and compares their output with the page.
//
// A block with a setup comment is an illustration, in which the user's programs, such as backup.sh, run the shell code in $JOB.
// Any other block must work when it's pasted, and must not hold up the next one.
func testTranscript(t *testing.T, block codeBlock) {
	isIllustration := len(block.setup) > 0
	dir := emptyDir(t)
	if isIllustration {
		writeStandIns(t, dir, `eval "$JOB"`)
	}
	c := shell(dir, dir, block.files+crontabHas+`mkdir -m 700 "$HOME/locks"; stty -echo
		TERM=vt100 PS1='[exit code $?] ' exec bash --noprofile --norc --noediting -i`)
	c.Env = append(c.Env, integration.OwnHome(t, dir)...)
	user := startReader(t, c, 500) // no column depends on the length of a name
	// No job may end, and no new period may begin, however late or slowly the test runs.
	distantHour := (time.Now().In(calendar.SystemZone()).Hour() + 12) % 24
	anyTime := strings.NewReplacer("sleep 60", "sleep 3600", "0 2 * *", fmt.Sprintf("0 %d * *", distantHour))
	for _, command := range block.setup {
		user.enter(withServices(t, dir, anyTime.Replace(command)))
	}
	steps := transcriptSteps(anyTime.Replace(block.text))
	var commands []string
	for _, step := range steps {
		commands = append(commands, step.command)
	}
	script := withServices(t, dir, strings.Join(commands, "\n")) // one call gives all commands the same servers
	for i, command := range strings.Split(script, "\n") {
		if command != pause { // enter waits for the job instead
			output, _ := user.enter(command)
			steps[i].compare(t, output)
		}
	}
	if isIllustration {
		return
	}
	for _, next := range submatches(script, `&\n(.*[^&\n])(?:\n|$)`) {
		if next != pause {
			t.Errorf("when pasted, %q races with the job before it; add %q", next, pause)
		}
	}
	if locks, code := user.enter("dlock inspect"); code != 0 || strings.Contains(locks, "(dlock acquire") {
		t.Errorf("a lock from dlock acquire is still held:\n%s", locks)
	}
}

// crontabHas writes a command for setup comments, which makes "crontab -l" print the test's settings and these lines.
const crontabHas = `cat >"$HOME/crontab_has" <<'SCRIPT'
#!/bin/sh
printf '%s\n' "HOME=$HOME" "PATH=$PATH" "DLOCK_BACKEND=$DLOCK_BACKEND" "$@" >"$HOME/table"
printf '#!/bin/sh\ncat "%s/table"\n' "$HOME" >"$HOME/crontab" && chmod +x "$HOME/crontab"
SCRIPT
chmod +x "$HOME/crontab_has"
`

// pause gives a background job time to start when a reader pastes the whole block.
const pause = "sleep 1"

// transcriptStep is a command with the output that a page shows for it.
type transcriptStep struct{ command, output string }

func transcriptSteps(transcript string) (steps []transcriptStep) {
	for _, text := range strings.Split("\n"+transcript, "\n$ ")[1:] {
		command, output, _ := strings.Cut(text, "\n")
		steps = append(steps, transcriptStep{command, output})
	}
	return steps
}

func (s transcriptStep) compare(t *testing.T, got string) {
	t.Helper()
	if !s.matches(got) {
		t.Errorf("$ %s\nThe page shows:\n%s\nbut the program prints:\n%s", s.command, s.output, got)
	}
}

var (
	// varying matches what differs between runs and machines: hosts, URLs, paths, tokens, versions, times, measurements and PIDs.
	varying = regexp.MustCompile(`(app@)?web\d|app's|\w+://\S+|[\w.]+:\d{4}|/(home|srv|var)/[\w./]+|\b[0-9a-f]{8}-[0-9a-f-]+|\d+\.\d+\.\S+|linux/\w+|` +
		`\d{4}-\d\d-\d\d(T\S+)?|\d\d:[\d:]+|\bUTC\b|\b([\d.]+(µs|ms|s|m|h|d))+\b|\d+\.\d+|\d{3,}`)
	// outageDetails matches what depends on the timing of an outage: its warnings, and the last error.
	outageDetails = regexp.MustCompile(`dlock: warning: \w+: cannot renew the lock.*|(could not be renewed in time).*`)
	// cutShort matches the end of a row of dlock inspect that has more details in a wider terminal.
	cutShort    = regexp.MustCompile(`(?m) ago$`)
	tableHeader = regexp.MustCompile(`(?m)^NAME  .*`)
	columnTitle = regexp.MustCompile(`(\S+(?: \S+)?) *`)
)

// matches reports whether got is the page's output, apart from its layout and from what varies. "…" stands for omitted lines.
func (s transcriptStep) matches(got string) bool {
	words := func(text string) string {
		return strings.Join(strings.Fields(outageDetails.ReplaceAllString(text, "$1")), " ")
	}
	if s.command == "echo $?" {
		return words(got) == words(s.output)
	}
	fixed := varying.Split(words(cutShort.ReplaceAllString(s.output, "$0…")), -1)
	for i, text := range fixed {
		fixed[i] = strings.ReplaceAll(regexp.QuoteMeta(text), "…", ".*")
	}
	return regexp.MustCompile("^" + strings.Join(fixed, `\S+`) + "$").MatchString(words(withColumnsOf(s.output, got)))
}

// withColumnsOf removes the columns of dlock inspect's table that didn't fit into the page.
func withColumnsOf(page, got string) string {
	at := tableHeader.FindStringIndex(got)
	if at == nil {
		return got
	}
	shown, header := submatches(tableHeader.FindString(page), columnTitle.String()), got[at[0]:at[1]]
	kept := []string{got[:at[0]]}
	for row := range strings.Lines(got[at[0]:]) {
		if isNote := strings.HasPrefix(row, "  ") || strings.HasSuffix(strings.TrimSpace(row), "."); isNote {
			kept = append(kept, row)
			continue
		}
		cells := []rune(row)
		for _, column := range columnTitle.FindAllStringSubmatchIndex(header, -1) {
			from, to := min(column[0], len(cells)), min(column[1], len(cells))
			if column[1] == len(header) {
				to = len(cells)
			}
			if slices.Contains(shown, header[column[2]:column[3]]) {
				kept = append(kept, string(cells[from:to]))
			}
		}
	}
	return strings.Join(kept, " ")
}

func TestWrongTranscriptsAreFound(t *testing.T) {
	const busy, table = "busy: held by app@web1 (pid 4711) for 1.5s", "NAME  STATE  WAITERS\nj     held   1\n"
	for _, c := range []struct {
		step  transcriptStep
		got   string
		right bool
	}{
		{transcriptStep{"", busy}, "busy: held by jenkins@agent-7.example (pid 12)\n  for 1m02s", true},
		{transcriptStep{"", busy}, strings.Replace(busy, "held", "taken", 1), false},
		{transcriptStep{"", busy}, busy + "\ndlock: hint: wait", false},
		{transcriptStep{"", ""}, "dlock: error", false},
		{transcriptStep{"echo $?", "124"}, "143", false},
		{transcriptStep{"", table}, "NAME  STATE  FENCING TOKEN  WAITERS\nj     held   7              1\n", true},
		{transcriptStep{"", table}, "NAME  STATE  WAITERS\nj     held   0\n", false},
		{transcriptStep{"", table}, "NAME  STATE\nj     held\n", false},
	} {
		if c.step.matches(c.got) != c.right {
			t.Errorf("%q matches %q: want %t", c.got, c.step.output, c.right)
		}
	}
}
