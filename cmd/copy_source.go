package cmd

import (
	"github.com/dlock/dlock/cmd/internal/place"
	"github.com/dlock/dlock/engine/schedule"
)

// exitWrongSource differs from exitUsage, which a script must tolerate from a host that has nothing to copy.
const exitWrongSource = 78

// refuseWrongSource keeps a shell that lacks the crontab's lock service or namespace from copying an outdated history of its jobs.
func (a *app) refuseWrongSource(shell place.Shell, histories []*schedule.History) error {
	runs := a.crontabRuns(shell, placeCheckLimit)
	for _, h := range histories {
		if line, found := runs.Elsewhere(h.Name); found && !line.Run.OtherUser { // each user copies their own
			return &exitError{
				code: exitWrongSource, lock: h.Name,
				msg:  "your crontab keeps this job on another lock service or in another namespace than this shell, so nothing was copied",
				hint: a.placeHint(shell, line, "copy"),
			}
		}
	}
	return nil
}
