package cmd

import (
	"slices"
	"strings"

	"github.com/dlock/dlock/backend"
)

// ownVariables are those that dlock and its GitHub Action set for a job.
var ownVariables = []string{
	"DLOCK_ACTION", "DLOCK_BACKEND_KIND", "DLOCK_FENCE", "DLOCK_HELD", "DLOCK_JOB_LOCKS", "DLOCK_NAME", "DLOCK_SLOT", "DLOCK_TOKEN",
}

// checkVariables names the DLOCK_ variables that have no effect, because a misspelt DLOCK_BACKEND leaves each host with
// its own locks. They are no reason for a warning, since the user's scripts may use them.
func checkVariables(environ []string) []backend.Check {
	var settings, unknown []string
	for _, v := range variables {
		settings = append(settings, v.name)
	}
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(strings.ToUpper(name), "DLOCK_") && !slices.Contains(settings, name) && !slices.Contains(ownVariables, name) {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	slices.Sort(settings)
	slices.Sort(unknown)
	check := backend.Good("variables", "unknown to dlock, and ignored: %s", strings.Join(unknown, ", "))
	check.Hint = "dlock reads " + strings.Join(settings, ", ")
	return []backend.Check{check}
}
