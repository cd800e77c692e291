package status

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/terminal"
	"github.com/dlock/dlock/internal/locks/schedule"
	"github.com/dlock/dlock/internal/text"
)

// Finding is something about a lock that needs a person.
type Finding struct {
	Lock, Text string
	Absent     bool // no host has tried to start a job with --cron, so its crontab may have changed
}

// unknownName is said of a lock of which the service stores nothing.
const unknownName = "unknown name: this lock service has no record of it. Check the name, the namespace and the service"

// IsUnknown reports whether the lock service stores nothing about a lock.
func IsUnknown(s backend.Status) bool { return !s.Listed() && s.Fence == 0 && len(s.Problems) == 0 }

// HasJobs reports whether any lock has a periodic job.
func (r Report) HasJobs() bool {
	return slices.ContainsFunc(r.Locks, func(s backend.Status) bool { return len(periodicJobs(s)) > 0 })
}

// Check returns the periodic jobs that have failed, crashed or are missed, the problems, and the unknown names. Of a
// named lock without such a job, it returns a bad last run.
func (r Report) Check() (found []Finding) {
	for _, s := range r.Locks {
		if IsUnknown(s) {
			found = append(found, Finding{Lock: s.Name, Text: unknownName})
		}
		jobs := periodicJobs(s)
		for _, job := range jobs {
			if result := resultOfJob(job); result.bad() {
				found = append(found, Finding{
					Lock:   s.Name,
					Text:   fmt.Sprintf("%s (%s): %s", result, scheduleOf(job), strings.Join(r.troubles(s, job), "; ")),
					Absent: job.Cron != "" && job.Overdue && len(r.obstacles(s, job)) == 0,
				})
			}
		}
		if r.Named && len(jobs) == 0 && hasBadLastRun(s) {
			found = append(found, Finding{Lock: s.Name, Text: fmt.Sprintf("%s: last run %s", resultOfRun(*s.Last), r.describeRun(*s.Last))})
		}
		for _, problem := range problems(s) {
			found = append(found, Finding{Lock: s.Name, Text: "problem: " + problem})
		}
	}
	return found
}

// recovered is how long a restarted service must hold its lock to end the report of its last run. An hourly check sees that run.
const recovered = time.Hour

func hasBadLastRun(s backend.Status) bool {
	return s.Last != nil && resultOfRun(*s.Last).bad() && !slices.ContainsFunc(s.Holders, func(h backend.Holder) bool {
		return h.Owner.Kind == backend.Run && h.Held >= recovered && h.Held <= s.Last.Ago+leaseNoise
	})
}

// troubles says why a job has a bad result.
func (r Report) troubles(s backend.Status, job schedule.Health) (parts []string) {
	switch {
	case job.Overdue && job.Cron != "":
		parts = append(parts, "no run has started for "+r.scheduled(job, job.Due))
	case job.Overdue:
		parts = append(parts, "a whole period had no run")
	case job.Gap != nil:
		parts = r.describeGap(job)
	}
	parts = append(parts, r.obstacles(s, job)...)
	switch {
	case job.Last == nil:
		parts = append(parts, "it has never run")
	case job.Ended != nil:
		parts = append(parts, "last run "+r.describeRun(*job.Ended))
	}
	return parts
}

// describeGap says when a job had no run, and why, if the history still tells.
func (r Report) describeGap(job schedule.Health) []string {
	gap := *job.Gap
	what := "a whole period had no run before " + r.clock(gap.EndedAgo)
	if !gap.Due.IsZero() {
		what = fmt.Sprintf("no run started from %s until %s", r.scheduled(job, gap.Due), r.clock(gap.EndedAgo))
	}
	for _, e := range job.Events {
		switch {
		case e.Kind == schedule.Missed || e.Ago <= gap.EndedAgo:
		case e.Kind == schedule.Ran:
			return []string{what}
		default:
			return []string{what, r.describeEvent(e)}
		}
	}
	return []string{what}
}

// obstacles returns what is known to keep a job from starting.
func (r Report) obstacles(s backend.Status, job schedule.Health) (parts []string) {
	if start := job.Unstarted; start != nil {
		parts = append(parts, fmt.Sprintf("could not start at %s: %s", r.describeStart(*start), whyUnstarted(*start)))
	}
	if job.Overdue && job.Running {
		return append(parts, "its run from "+r.describeStart(*job.Last)+" has not ended")
	}
	if job.Blocked {
		parts = append(parts, "a start at "+r.describeStart(*job.Refused)+" found a lock busy")
	}
	if job.Overdue && len(s.Holders) > 0 {
		parts = append(parts, "the lock is "+DescribeHolders(s.Holders, 0))
	}
	return parts
}

// WriteFindings writes one line per finding, which a narrow terminal wraps between words.
func WriteFindings(out io.Writer, sc terminal.Screen, found []Finding) error {
	w := bufio.NewWriter(out)
	for _, f := range found {
		for _, line := range sc.Wrap("", text.Safe(f.Lock+": "+f.Text), 2) {
			fmt.Fprintln(w, line)
		}
	}
	return w.Flush()
}
