package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dlock/dlock/cmd/internal/monitor/verdict"
)

// Watch says whether a check would see a run start when it is due.
type Watch struct {
	Possible bool
	Certain  bool   // the check's own variables agree with the line's, and it could read the line's backend file
	Setup    string // the line's side of that comparison, which tells an edited line from a check in another shell
}

// expect adds a job to Report.Schedules unless there is any doubt about its lock, and to Report.Expected unless there is also
// doubt about when it starts.
func (c *checker) expect(l line, j job, v Variables) {
	if c.Watches == nil || c.mayReadProfile(l) {
		return
	}
	knownName := j.Name != "" && !strings.ContainsAny(j.Name, wildcards+`~\`) // the shell or cron may replace these
	randomDelay := strings.Trim(l.variables["RANDOM_DELAY"], "0") != ""       // a setting of cronie
	if !knownName || !j.hasSchedules() || j.LateUnknown {
		return
	}
	watch := c.Watches(j.Run, v, c.inheritedBy(j))
	if watch.Certain {
		c.Schedules[j.Name] = append(c.Schedules[j.Name], Schedule{j.user, j.Period})
	}
	if watch.Possible && !randomDelay && j.startsOnTime() {
		c.Expected = append(c.Expected, verdict.CronLine{
			Name: j.Name, Label: j.at.lock, Subject: j.subject(), Position: j.at.Position(), Schedule: l.schedule, Period: j.Period,
			User: j.user, Setup: watch.Setup, Unsure: !watch.Certain,
		})
	}
}

// subject identifies the job on every host and at every position, in a few printable bytes.
func (j job) subject() string {
	if j.at.lock != "" && len(j.Name) <= verdict.MaxSubject {
		return j.Name
	}
	return fmt.Sprintf("%.*s%s", verdict.MaxSubject/2, cmp.Or(j.at.lock, j.Cron), verdict.NameDigest(j.Name))
}

func (j job) startsOnTime() bool {
	return !j.conditional && !j.delayed && !j.WaitsForever && !j.mismatch.Rare && !j.mismatch.Late
}

// quickCommands are often used to prepare a job, and take no time worth mentioning.
const quickCommands = ": true cd export umask ulimit mkdir touch echo printf logger date hostname"

// mayTakeTime reports whether a call may hold up the later ones of its line.
func (c call) mayTakeTime() bool {
	if _, wraps := c.unwrap(); wraps {
		return c.program() == "flock"
	}
	return !among(quickCommands, c.program())
}

// expectedWithoutErrors leaves out the jobs whose line or lock has an error, which is an alarm already.
func (r Report) expectedWithoutErrors() []verdict.CronLine {
	type usersLock struct{ user, name string }
	locks, positions := map[usersLock]bool{}, map[string]bool{}
	for _, f := range r.Findings {
		if f.IsError() {
			locks[usersLock{f.runsAs, f.lock}] = true
			positions[f.Position()] = true
		}
	}
	return slices.DeleteFunc(r.Expected, func(line verdict.CronLine) bool {
		return locks[usersLock{line.User, line.Name}] || positions[line.Position]
	})
}
