package status

import "slices"

// Linted is what --lint has found in a user's crontabs on this host. The zero value belongs to a check without it.
type Linted struct {
	Errors  []Finding // those of one mistake follow each other
	Reader  string    // "crontab:UID". Only a check with the same reader sees the same crontabs
	Partial bool      // a crontab could not be read
}

// With returns the result of the check together with that of --lint.
func (c Checked) With(l Linted) Checked {
	c.Findings = slices.Concat(c.Findings, l.Errors)
	c.Linted = l
	return c
}
