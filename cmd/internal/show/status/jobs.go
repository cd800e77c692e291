package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/job/session"
	"github.com/dlock/dlock/cmd/internal/show/terminal"
	"github.com/dlock/dlock/internal/locks/schedule"
	"github.com/dlock/dlock/internal/text"
)

// result says in a word or two how a run or a periodic job has done.
type result string

const (
	resultOK       result = "ok"
	resultFailed   result = "failed"
	resultTimedOut result = "timed out"
	resultCrashed  result = "crashed"
	resultMissed   result = "missed"
	resultEnded    result = "ended"   // with an unknown exit code
	resultRunning  result = "running" // the job's first run has not ended
	resultRefused  result = "refused" // the job has not started yet, and its first period is not over
)

func (r result) bad() bool {
	return r == resultFailed || r == resultTimedOut || r == resultCrashed || r == resultMissed
}

func (r result) style() terminal.Style {
	switch {
	case r.bad():
		return terminal.Red
	case r == resultRefused:
		return terminal.Yellow
	}
	return terminal.Normal
}

func resultOfRun(run backend.LastRun) result {
	if run.Result == nil {
		return resultCrashed
	}
	switch run.Result.ExitCode {
	case 0:
		return resultOK
	case backend.ExitUnknown:
		return resultEnded
	case session.ExitMaxRun:
		return resultTimedOut
	}
	return resultFailed
}

func resultOfJob(job schedule.Health) result {
	switch {
	case job.Missed && !(job.Failed() && job.In > 0): // otherwise the failure came after the gap
		return resultMissed
	case job.Ended != nil:
		return resultOfRun(*job.Ended)
	case job.Running:
		return resultRunning
	}
	return resultRefused
}

func resultOfEvent(e schedule.Event) result {
	switch {
	case e.Kind == schedule.Missed:
		return resultMissed
	case e.Kind == schedule.Refused:
		return resultRefused
	case e.Running:
		return resultRunning
	}
	return resultOfRun(e.LastRun)
}

// periodicJobs returns the current jobs of a lock that have --once-per, in the order in which they are due.
func periodicJobs(s backend.Status) []schedule.Health {
	jobs, _ := schedule.Jobs(s) // localProblems reports the error
	return slices.DeleteFunc(jobs, func(job schedule.Health) bool { return job.Outdated })
}

// outcome returns the result of a lock, and a text about the run behind it. A periodic job counts before other runs, and
// of several jobs the first with a bad result.
func outcome(s backend.Status) (result, string) {
	jobs := periodicJobs(s)
	switch {
	case len(jobs) == 0 && s.Last == nil:
		return "", "-"
	case len(jobs) == 0:
		return resultOfRun(*s.Last), briefRun(*s.Last)
	}
	job := jobs[max(0, slices.IndexFunc(jobs, func(job schedule.Health) bool { return resultOfJob(job).bad() }))]
	run := "never"
	if last := cmp.Or(job.Ended, job.Last); last != nil {
		run = briefRun(*last)
	}
	run += ", due " + dueIn(job)
	if len(jobs) > 1 {
		run += " (once per " + job.Period + ")"
	}
	return resultOfJob(job), run
}

// briefRun returns a text such as "12m ago, took 41s" or "12m ago, exit code 3 after 41s".
func briefRun(run backend.LastRun) string {
	switch {
	case run.Result == nil:
		return runAge(run)
	case run.Result.ExitCode > 0:
		return runAge(run) + ", " + RunResult(run)
	}
	return runAge(run) + ", took " + text.Short(run.Result.Took)
}

// dueIn returns "now", or a text such as "in 3h12m".
func dueIn(job schedule.Health) string {
	if job.In <= 0 {
		return "now"
	}
	return "in " + text.Short(job.In)
}

func describeEvent(e schedule.Event) string {
	switch {
	case e.Kind == schedule.Missed:
		return "missed: no run in the period that ended about " + runAge(e.LastRun)
	case e.Kind == schedule.Refused:
		return "refused: a lock was busy, " + RunStart(e.LastRun)
	case e.Running:
		return "running, started " + RunStart(e.LastRun)
	}
	return describeRun(e.LastRun)
}

// describeTrouble says why a job has a bad result.
func describeTrouble(job schedule.Health) string {
	var s string
	switch {
	case resultOfJob(job) != resultMissed:
		s = "its run " + RunStart(*job.Ended)
		if r := job.Ended.Result; r == nil {
			s += " has no result: its host or dlock crashed, or it lost the lock"
		} else {
			s += " ended with " + RunResult(*job.Ended)
		}
	case job.Last == nil:
		s = "it has never started"
	case job.In > 0:
		s = "a whole period had no run before its start " + RunStart(*job.Last)
	case job.Running:
		s = "its run from " + RunStart(*job.Last) + " has not ended"
	default:
		s = fmt.Sprintf("its last run was %s (%s)", RunStart(*job.Last), RunResult(*job.Last))
	}
	if refused := job.Refused; refused != nil && (job.Last == nil || refused.Ago < job.Last.Ago) {
		s += "; a start " + RunStart(*refused) + " found a lock busy"
	}
	return s
}
