//go:build testall && linux

package upgrade

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestPauseBesideTheLastRelease shows that a pause holds for every release, and that no mix of checks loses an alarm to a silence.
func TestPauseBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.Join(t.TempDir(), "locks")
	before, now := host{t, lastRelease(t), url}, host{t, today, url}
	const retry, check = "dlock run --cron @yearly --retry-failed report ", "dlock inspect --check --notify cat"
	wantIn := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Fatalf("want %q in:\n%s", want, got)
		}
	}
	before.shell(retry + "false || :")
	wantIn(before.shell(check), "report: failed")

	now.shell("dlock pause --for 1h report; dlock silence --for 1h report")
	for _, start := range []string{retry, "dlock run --no-wait report ", "dlock run --no-wait --also report other "} {
		wantIn(before.shell(start+"echo ran 2>/dev/null || echo exit code $?"), "exit code 75")
	}
	wantIn(now.shell(check), "report: silenced")
	for _, h := range []host{before, now, before} {
		if told := h.shell(check); strings.Contains(told, "recovered") || strings.Contains(told, "no longer watched") {
			t.Fatalf("the job still fails, but a check has sent:\n%s", told)
		}
	}
	wantIn(now.shell("dlock inspect report"), "silenced by") // the last release has kept it in its writes

	now.shell("dlock resume report; dlock silence --for 0 report")
	wantIn(before.shell(check)+now.shell(check), "report: failed")
	wantIn(before.shell(retry+"echo ran"), "ran")
	wantIn(before.shell(check)+now.shell(check), "report: recovered")
}
