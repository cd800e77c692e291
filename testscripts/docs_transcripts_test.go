package testscripts

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// testTranscript runs the commands of a transcript, and compares their output with the page. There, "…" stands for omitted lines.
func testTranscript(t *testing.T, dir, transcript string) {
	var script strings.Builder
	for line := range strings.Lines(transcript) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			fmt.Fprintf(&script, "cat <<'LINE'\n%sLINE\n%s", line, withServices(t, dir, command))
		}
	}
	out, _ := shell(dir, dir, script.String()).CombinedOutput()
	compareTranscript(t, string(out), transcript)
}

// compareTranscript fails unless the commands and output in got are those that a page shows.
func compareTranscript(t *testing.T, got, transcript string) {
	t.Helper()
	want := strings.ReplaceAll(regexp.QuoteMeta(stableWords(transcript)), "…", ".*")
	if !regexp.MustCompile("^" + want + "$").MatchString(stableWords(got)) {
		t.Errorf("the program prints something else today; paste this into the page:\n%s", got)
	}
}

// varying matches what differs from run to run: owners, URLs, servers, tokens, numbers and times.
var varying = regexp.MustCompile(`\S+@\S+|\w+://\S+|\S+:\d+|\b[0-9a-f]{8}\b|\d[\d.,]*(µs|ms|s)?`)

// stableWords returns the words of an output, without its layout and without what varies.
func stableWords(text string) string {
	return strings.Join(strings.Fields(varying.ReplaceAllString(text, "N")), " ")
}
