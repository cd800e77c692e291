package place

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd/internal/monitor/lint"
	"github.com/dlock/dlock/engine/target"
	"github.com/dlock/dlock/internal/calendar"
)

// Check is where and by which clock a check expects the jobs of its crontabs to start.
type Check struct {
	Service  target.Target
	CronZone *time.Location
	Choose   Chooser
}

// Watches is lint.Linter.Watches. What the crontab doesn't set should come from /etc/environment, but the check's own
// variables may show that cron passes on others, so the line is only certain if it qualifies with both.
func (c Check) Watches(ctx context.Context, run lint.Run, own, inherited lint.Variables) lint.Watch {
	underCron, here := own.Or(inherited), own.Or(os.LookupEnv)
	if run.Place == "" || !c.hasZone(run, underCron) {
		return lint.Watch{}
	}
	if run.OtherUser && services.DependsOnUser(c.Service.URL, underCron) {
		return lint.Watch{}
	}
	match := c.compare(ctx, run, underCron)
	if match != Same && match != Unreadable {
		return lint.Watch{}
	}
	samePlace := match == Same && c.compare(ctx, run, here) == Same && c.completesAlike(underCron)
	sameTimes := c.hasZone(run, here) && !run.Period.DiffersIn(c.CronZone, time.Now())
	return lint.Watch{Possible: true, Certain: samePlace && sameTimes, Setup: c.setup(run, underCron)}
}

// setup returns lint.Watch.Setup.
func (c Check) setup(run lint.Run, v lint.Variables) string {
	values := []string{run.Flags.Lookup("time-zone").Value.String()}
	for _, variable := range services.Variables(c.Service.URL) {
		value, _ := v(variable)
		values = append(values, value)
	}
	return strings.Join(values, "\n")
}

// hasZone reports whether the job's time zone is known, and no variable moves cron or dlock out of the host's.
func (c Check) hasZone(run lint.Run, v lint.Variables) bool {
	if run.ZoneUnknown || c.namesOtherZone(v, "CRON_TZ") {
		return false
	}
	return run.Flags.Changed("time-zone") || !c.namesOtherZone(v, "TZ")
}

func (c Check) namesOtherZone(v lint.Variables, variable string) bool {
	name, set := v(variable)
	name = strings.TrimPrefix(name, ":")
	if !set || name == "/etc/localtime" {
		return false
	}
	zone, err := time.LoadLocation(name)
	days, _ := calendar.Named("day", c.CronZone)
	return err != nil || days.DiffersIn(zone, time.Now())
}

// compare is Service.Compare for a job that must also have the check's namespace.
func (c Check) compare(ctx context.Context, run lint.Run, v lint.Variables) Match {
	choice := c.Choose(run.Flags, v)
	if choice.Namespace != c.Service.Namespace || choice.NamespaceSet != c.Service.NamespaceSet {
		return Different
	}
	return Service{Target: c.Service}.Compare(ctx, choice, run.OtherUser)
}

// completesAlike reports whether the job fills the gaps of the URL as the check does.
func (c Check) completesAlike(v lint.Variables) bool {
	differs := func(variable string) bool {
		value, set := v(variable)
		setByCron := variable == "HOME" && !set
		return !setByCron && value != os.Getenv(variable)
	}
	return !slices.ContainsFunc(services.Variables(c.Service.URL), differs)
}
