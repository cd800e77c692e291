package backend

import (
	"context"
	"fmt"
	"time"
)

// Level is the severity of a check's result.
type Level string

// The levels.
const (
	OK   Level = "ok"
	Warn Level = "warn" // locks work now, but may fail to exclude others after a fault
	Fail Level = "fail" // locks do not work, or do not exclude others
)

// Check is the result of one check of dlock doctor.
type Check struct {
	Name  string `json:"name"`
	Level Level  `json:"level"`
	Text  string `json:"text"`           // what was found
	Hint  string `json:"hint,omitempty"` // what to do
}

// Checker is implemented by services that can check their own settings.
type Checker interface {
	// Check checks the settings of the service for leases of length ttl. It changes nothing. If
	// it cannot read a setting, it reports that as a check too.
	Check(ctx context.Context, ttl time.Duration) []Check
}

// MovesLocks ends a hint that suggests another server, database or directory for locks that are already in use.
// Jobs in the old and the new place don't exclude each other, and the new place knows no earlier runs until they're copied.
const MovesLocks = ". That moves the locks, so switch all hosts and users while no job is running, " +
	"and copy their history first, as in docs/backends/README.md#move-to-another-lock-service"

// Good returns a check without a problem.
func Good(name, format string, args ...any) Check {
	return Check{Name: name, Level: OK, Text: fmt.Sprintf(format, args...)}
}

// Problem returns a check with a problem. The hint comes before the text.
func Problem(name string, level Level, hint, format string, args ...any) Check {
	return Check{Name: name, Level: level, Text: fmt.Sprintf(format, args...), Hint: hint}
}

// ClockTolerance is how far a host's clock may be from the service's without any periodic job being refused. It allows
// for slow answers, and for services that tell only whole seconds.
const ClockTolerance = 10 * time.Second

// ClockCheck compares the clock of the service with ours. Exclusion does not depend on that, but periodic jobs do.
func ClockCheck(theirs, ours time.Time) Check {
	ahead, word := theirs.Sub(ours), "ahead of"
	if ahead < 0 {
		ahead, word = -ahead, "behind"
	}
	difference := fmt.Sprintf("%v %s this host's clock", ahead.Round(time.Second), word)
	switch {
	case ahead > ClockTolerance:
		const hint = "if the server's clock jumps forward, locks and other clients' data may expire early. " +
			"Synchronize both clocks while no job is running, for example with: timedatectl set-ntp true"
		return Problem("clock", Warn, hint, "%s, so jobs with --cron or --once-per may refuse to start", difference)
	case ahead >= time.Second:
		return Good("clock", "%s; up to %v is fine", difference, ClockTolerance)
	}
	return Good("clock", "in sync with this host's clock")
}

// Location is one of the values that decide where a lock is.
type Location struct {
	What   string `json:"what"`   // "server", "database", "key", …
	Value  string `json:"value"`  // without secrets
	Source string `json:"source"` // "URL", "default", a variable or a file
}

// Locator is implemented by services that can say where they store a lock. Two hosts exclude each other if all
// values are the same.
type Locator interface {
	// Locate returns where the lock with this name is. It sends no request.
	Locate(name string) []Location
}

// Locate returns where b stores a lock, or nil if it cannot say.
func Locate(b Backend, name string) []Location {
	if l, ok := b.(Locator); ok {
		return l.Locate(name)
	}
	return nil
}
