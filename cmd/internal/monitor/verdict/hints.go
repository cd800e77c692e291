package verdict

import (
	"slices"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/engine/schedule"
)

// Hints say what to do about a finding. Those that do not apply are empty.
type Hints struct {
	Service, Busy, Absent string
	Repeat                Repetition
	Late, Removed, Other  string
}

// Repetition says how to make up for a job's run.
type Repetition struct {
	Command string
	when    string // if something keeps the job from running now
	host    string // of its last start. That is only a fact: it may be dead, or one of several
	mayMove bool   // an edit may have moved the missed time
	missed  bool   // dlock has seen no run, which doesn't prove that nobody has done the work
}

// repetition returns the zero value if the job catches up by itself, or its finding has hints of its own.
func (r report) repetition(s backend.Status, job schedule.Health) Repetition {
	o := r.OwedBy(s, job)
	if o == nil {
		return Repetition{}
	}
	repeat := Repetition{Command: status.RerunCommand(s.Name), host: o.LastHost, missed: job.Overdue, mayMove: job.Overdue && job.Cron != ""}
	switch {
	case o.Paused != "":
		repeat.when = " after the pause"
	case job.Overdue && (len(s.Holders) > 0 || (job.Blocked && job.BusyLock != "")):
		repeat.when = " once the lock is free"
	case o.Why != schedule.OwedSkipped && schedule.LaterRun(s, job) != nil:
		return Repetition{}
	}
	return repeat
}

// MostRepeats is how many jobs get their own command. ListOwedHint covers the others.
const MostRepeats = 5

// Repetitions returns those of the findings, one for each lock.
func Repetitions(found []Finding) (repeats []Repetition) {
	given := map[string]bool{"": true}
	for _, f := range found {
		if repeat := f.Hints.Repeat; !given[repeat.Command] {
			given[repeat.Command] = true
			repeats = append(repeats, repeat)
		}
	}
	return repeats
}

// ListOwedHint points to the commands for all jobs.
func ListOwedHint(suggest Suggester) string {
	return "to list all runs that are owed: " + suggest("inspect --owed")
}

// repeatHints explains the first command, and keeps the others short.
func repeatHints(repeats []Repetition) (hints []string) {
	for i, repeat := range repeats {
		hint := "likewise" + repeat.when
		if i == 0 {
			hint = caution(repeats) + "to repeat the run" + repeat.when + ", use the job's account on one of its hosts"
		}
		if repeat.host != "" {
			hint += " (last on " + repeat.host + ")"
		}
		hints = append(hints, hint+": "+repeat.Command)
	}
	return hints
}

// caution names the cases in which a rerun would do the work twice.
func caution(repeats []Repetition) string {
	const byHand = "don't repeat a missed run if someone has already done the work without dlock"
	switch {
	case slices.ContainsFunc(repeats, func(r Repetition) bool { return r.mayMove }):
		return byHand + ", or if you've moved the job to a later time today. Otherwise, "
	case slices.ContainsFunc(repeats, func(r Repetition) bool { return r.missed }):
		return byHand + ". Otherwise, "
	}
	return ""
}

// HintsOf returns each hint once, as the first finding that needs it has worded it. Only the command that repeats a run is given for each job.
func HintsOf(found []Finding) []string {
	first := func(of func(Hints) string) []string {
		for _, f := range found {
			if hint := of(f.Hints); hint != "" {
				return []string{hint}
			}
		}
		return nil
	}
	repeats := Repetitions(found)
	return slices.Concat(
		first(func(h Hints) string { return h.Service }),
		first(func(h Hints) string { return h.Busy }),
		first(func(h Hints) string { return h.Absent }),
		repeatHints(repeats[:min(len(repeats), MostRepeats)]),
		first(func(h Hints) string { return h.Late }),
		first(func(h Hints) string { return h.Removed }),
		first(func(h Hints) string { return h.Other }),
	)
}
