package cmd

import (
	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/cmd/internal/place"
	"github.com/dlock/dlock/engine/target"
)

// target is settings.target, but refuses the default locks if BusyBox's crond has dropped the variable that names others. Each
// host would run the job.
func (a *app) target() (target.Target, error) {
	t, err := a.settings.target()
	if err != nil || t.URL != "" || t.Path != "" {
		return t, err
	}
	variable, value := a.crontabs.DroppedService(a.ui.Args, cronUser)
	if variable == "" || namesDefaultLocks(value) {
		return t, nil
	}
	return t, &exitError{
		code: exitUsage,
		msg:  "BusyBox's crond doesn't pass " + variable + " on to jobs, and " + a.settings.machineFile + " is missing, so other hosts wouldn't see this host's locks",
		hint: "save the lock service's URL in that file" + backend.MovesLocks + ". To keep local locks, remove " + variable + " from the crontab",
	}
}

// namesDefaultLocks reports whether a URL only spells out the default directory.
func namesDefaultLocks(url string) bool {
	defaults, err := file.Default()
	return err == nil && place.LeadsTo(url, defaults.Dir)
}
