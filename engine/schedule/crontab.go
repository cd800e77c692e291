package schedule

import "github.com/dlock/dlock/internal/calendar"

// Crontab says whose lines start a job: those of one user on one host.
type Crontab struct{ Host, User string }

// Line is a line with --cron that a check has found.
type Line struct {
	Crontab
	Period calendar.Period
}

// lineID identifies the line of c that has this expression. The expression counts because earlier releases may give a start
// another one, and keep the ID.
func (c Crontab) lineID(cron string) uint16 {
	return fingerprint([]string{c.Host, c.User, calendar.Canonical(cron)})
}

// isFrom reports whether s has got its expression from c. It's false if that is unknown.
func (s start) isFrom(c Crontab) bool { return s.Line != 0 && s.Line == c.lineID(s.Cron) }
