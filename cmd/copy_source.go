package cmd

import (
	"context"
	"slices"

	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/engine/target"
)

// exitWrongSource differs from exitUsage, which a script must tolerate from a host that has nothing to copy.
const exitWrongSource = 78

// refuseWrongSource keeps a shell that lacks the crontab's lock service or namespace from copying an outdated history of its jobs.
// A line that already names the destination contradicts no source.
func (a *app) refuseWrongSource(shell shellPlace, to target.Target, histories []*schedule.History) error {
	runs := slices.DeleteFunc(a.placedRuns(shell, placeCheckLimit), func(r placedRun) bool { return r.Run.OtherUser }) // each user copies their own
	ctx, cancel := context.WithTimeout(context.Background(), placeCheckLimit)
	defer cancel()
	destination := watchedPlace{service: to, machineFile: a.settings.machineFile}
	for i, r := range runs {
		if r.service != different {
			continue
		}
		if hasMoved, _ := destination.hasURL(ctx, r.Run, r.job); hasMoved {
			runs[i].service = same
		}
	}
	for _, h := range histories {
		if r, found := onlyElsewhere(runs.of(h.Name)); found {
			return &exitError{
				code: exitWrongSource, lock: h.Name,
				msg:  "your crontab keeps this job on another lock service or in another namespace than this shell, so nothing was copied",
				hint: shell.hintFor(r, "copy"),
			}
		}
	}
	return nil
}
