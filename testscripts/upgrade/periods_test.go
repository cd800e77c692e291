//go:build testall

package upgrade

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// TestFullRecord fills the record beside a lock with jobs and their history. Each release that shares the record must
// still start each job and record its end, and must not take a refused start for a run.
func TestFullRecord(t *testing.T) {
	t.Parallel()
	r := releases(t)[2] // the first with calendar periods, which cannot trim the history
	old := today
	if *all || r.inHistory() {
		old = r.program(t)
	}
	dir := filepath.Join(t.TempDir(), "locks")
	url := "file://" + dir
	hasHistory := func() bool {
		return strings.Contains(readFile(t, filepath.Join(dir, "full.dlock", "period")), "history")
	}
	before, now := host{t, old, url}, host{t, today, url}
	job := func(i int, period string) []string {
		return []string{"run", "-n", "--once-per", fmt.Sprint(i+1, period), "full", "echo", fmt.Sprint(i, period)}
	}
	token := now.want(0, "acquire", "--ttl=10m", "full")
	now.want(busy, job(0, "h")...)
	now.want(0, "release", "full", token)
	if before.want(0, job(0, "h")...) == "" || !hasHistory() {
		t.Error("a refused start has used up the period, or was dropped")
	}
	for jobs := 4; ; jobs += 4 {
		for _, h := range []host{now, now, before} {
			for i := range jobs {
				code, out, stderr := h.try(job(i, "ns")...)
				if strings.Contains(stderr, "too many") && jobs > 10 && !hasHistory() {
					return // the starts alone fill the record
				}
				if code != 0 || out == "" || stderr != "" {
					t.Fatalf("%s, job %d of %d: exit code %d, output %q\n%s", h.program, i, jobs, code, out, stderr)
				}
			}
		}
	}
}
