package cmd

import (
	"slices"
	"time"

	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/cmd/internal/show/terminal"
)

// secondLook is the pause before dlock inspect --check confirms its findings. A service does not read a lock and its
// starts at one moment, so a job that is just starting or ending can look crashed.
const secondLook = 500 * time.Millisecond

// checkHealth prints what needs attention in the first report, if the next one agrees.
func (a *app) checkHealth(o *inspectOptions, first status.Report, next func() status.Report) error {
	found := first.Check()
	if len(found) == 0 {
		return nil
	}
	time.Sleep(secondLook)
	if second := next(); second.Err == nil {
		still := map[string]bool{}
		for _, f := range second.Check() {
			still[f.Lock] = true
		}
		found = slices.DeleteFunc(found, func(f status.Finding) bool { return !still[f.Lock] })
	}
	if len(found) == 0 {
		return nil
	}
	if !o.quiet {
		if err := status.WriteFindings(a.stdout, terminal.ScreenOf(a.stdout), found); err != nil {
			return err
		}
	}
	return &exitError{code: 1}
}
