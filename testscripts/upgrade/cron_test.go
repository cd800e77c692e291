//go:build testall

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// TestChangeToCron changes a fleet from --once-per day on 0.4.0 to --cron. Each day has one run, whichever host comes first,
// and the check of neither release complains.
func TestChangeToCron(t *testing.T) {
	t.Parallel()
	r, old := releases(t)[3], today
	if *all || r.inHistory() {
		old = r.program(t)
	}
	now := time.Now().UTC()
	noon := fmt.Sprintf("--time-zone=Etc/GMT%+d", now.Hour()-12)
	for _, weekdays := range []string{"*", fmt.Sprintf("%d,%d", now.Weekday(), now.Weekday()+1)} {
		dir := filepath.Join(t.TempDir(), "locks")
		hosts := map[rune]host{'o': {t, old, "file://" + dir}, 'n': {t, today, "file://" + dir}}
		flags := map[rune]string{'o': "--once-per=day", 'n': fmt.Sprintf("--cron=%d 12 * * %s", now.Minute(), weekdays)}
		for day, order := range strings.Fields("oo oo ono non no on on o no nn") {
			for i, h := range order {
				code, out, stderr := hosts[h].try("run", "-nq", flags[h], noon, "nightly", "echo", "ran")
				if code != 0 || stderr != "" || (out != "") != (i == 0) {
					t.Fatalf("%s, day %d, start %d: exit code %d, output %q\n%s", weekdays, day, i, code, out, stderr)
				}
			}
			for _, h := range hosts {
				h.want(0, "inspect", "--check")
			}
			passDay(t, filepath.Join(dir, "nightly.dlock", "period"))
		}
	}
}

// passDay moves the starts in a record one day into the past.
func passDay(t *testing.T, record string) {
	const layout = "2006-01-02T"
	text := regexp.MustCompile(`\d{4}-\d\d-\d\dT`).ReplaceAllStringFunc(readFile(t, record), func(date string) string {
		day, _ := time.Parse(layout, date)
		return day.AddDate(0, 0, -1).Format(layout)
	})
	if err := os.WriteFile(record, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
