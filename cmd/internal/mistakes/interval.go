package mistakes

import (
	"strings"
	"time"

	"github.com/dlock/dlock/internal/calendar"
	"github.com/dlock/dlock/internal/text"
)

// IntervalHint returns the remedy for an interval as other schedulers write it, such as "@every 1m" or "*/30 * * * * *". For
// any other schedule, it returns "".
func IntervalHint(schedule string) string {
	var interval string
	switch words := strings.Fields(strings.ToLower(schedule)); {
	case len(words) > 0 && words[0] == "@every":
		interval = strings.Join(words[1:], "")
	case !repeatsWithinMinute(words):
		return ""
	case words[0] == "*":
		interval = "1s"
	default:
		_, interval, _ = strings.Cut(words[0], "/")
	}
	if d, err := text.ParseDuration(interval); err == nil && d > 0 {
		return "write: --once-per " + text.Exact(d)
	}
	return "give the time between two runs, such as: --once-per 30s"
}

// repeatsWithinMinute reports whether the first field of a schedule selects several seconds. A sixth field may also be a year
// or a user, but then it isn't a valid weekday.
func repeatsWithinMinute(fields []string) bool {
	if len(fields) < 6 || !strings.ContainsAny(fields[0], "*/,-") {
		return false
	}
	day := func(field string) string { return strings.ReplaceAll(field, "?", "*") }
	rest := []string{fields[1], fields[2], day(fields[3]), fields[4], day(fields[5])}
	_, err := calendar.Cron(strings.Join(rest, " "), time.UTC, time.Minute)
	return err == nil
}
