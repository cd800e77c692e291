package cmd

import (
	"context"

	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/engine/target"
)

// exitWrongSource differs from exitUsage, which a script must tolerate from a host that has nothing to copy.
const exitWrongSource = 78

// refuseWrongSource keeps a shell that lacks the crontab's lock service or namespace from copying an outdated history of its jobs.
// A line that already names the destination contradicts no source.
func (a *app) refuseWrongSource(shell shellPlace, to target.Target, histories []*schedule.History) error {
	runs := a.placedRuns(shell, placeCheckLimit)
	ctx, cancel := context.WithTimeout(context.Background(), placeCheckLimit)
	defer cancel()
	destination := watchedPlace{service: to, machineFile: a.settings.machineFile}
	for _, h := range histories {
		for i, r := range runs[h.Name] {
			if r.service != different {
				continue
			}
			if hasMoved, _ := destination.hasURL(ctx, r.Run, r.job); hasMoved {
				runs[h.Name][i].service = same
			}
		}
		if r, found := onlyElsewhere(runs[h.Name]); found {
			return &exitError{
				code: exitWrongSource, lock: h.Name,
				msg:  "your crontab keeps this job on another lock service or in another namespace than this shell, so nothing was copied",
				hint: "start with: " + r.job.suggest("copy") + ". " + shell.howToInsist(),
			}
		}
	}
	return nil
}
