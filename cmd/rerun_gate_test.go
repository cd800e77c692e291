package cmd

import (
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/calendar"
)

func TestRerunKnowsWhichStartItWouldDisplace(t *testing.T) {
	monday := time.Date(2027, 1, 11, 18, 0, 0, 0, calendar.SystemZone())
	for _, c := range []struct{ schedule, period, want string }{
		{"0 2 * * *", "24h", "01-12 02:00"},
		{"0 17 * * *", "24h", ""},
		{"0 2 * * 0", "week", "01-17 02:00"},
		{"0 2 * * 1", "week", ""},
		{"0 2 * * *", "day", ""},
		{"*/10 * * * *", "day", ""},
	} {
		run, _ := parseCronRun(strings.Fields("run --once-per "+c.period+" j job"), func(string) (string, bool) { return "", false })
		got := ""
		if at := displacedStart(run, c.schedule, monday); !at.IsZero() {
			got = at.Format("01-02 15:04")
		}
		if got != c.want {
			t.Errorf("%s with --once-per %s: got %q, want %q", c.schedule, c.period, got, c.want)
		}
	}
}
