//go:build testall && linux

package upgrade

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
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

// TestSkippedRunsBesideTheLastRelease lets the checks of both releases take turns. Whichever release has skipped a run, it's told once,
// after its pause, and no alarm is lost or repeated meanwhile.
func TestSkippedRunsBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.Join(t.TempDir(), "locks")
	before, now := host{t, lastRelease(t), url}, host{t, today, url}
	const job = "dlock run --cron '0 0 29 2 */7' --also-shared zz-all "
	want := func(lines ...string) {
		t.Helper()
		var told string
		for _, h := range []host{before, now, before, now, before} {
			told += h.shell("dlock inspect --check --notify cat")
		}
		got := regexp.MustCompile(`(?m)^\S+: (skipped|failed|missed|recovered|no longer)`).FindAllString(told, -1)
		if slices.Sort(got); !slices.Equal(got, lines) || (len(lines) == 0 && told != "") {
			t.Fatalf("want %q, got:\n%s", lines, told)
		}
	}
	before.shell(job + "broken false || :")
	want("broken: failed")
	for round, operator := range []host{before, now} {
		operator.shell("dlock pause --for 1h zz-all")
		onOld, onNew := fmt.Sprint("old-", round), fmt.Sprint("upgraded-", round)
		before.shell("! " + job + onOld + " true")
		now.shell("! " + job + onNew + " true")
		want()
		operator.shell("dlock resume zz-all")
		want(onOld+": skipped", onNew+": skipped")
	}
	before.shell(job + "--retry-failed broken true") // the last release rewrites the memory
	want("broken: recovered")
	want()
}
