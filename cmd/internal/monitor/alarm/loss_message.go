package alarm

import (
	"fmt"
	"slices"

	"github.com/dlock/dlock/cmd/internal/monitor/verdict"
	"github.com/dlock/dlock/internal/secret"
	"github.com/dlock/dlock/internal/text"
)

const lossNote = "The lock service no longer has what this host saw in its previous check, for example after a crash, a failover or a restore. " +
	"Your pauses and silences may be gone too."

// addLoss takes the place of the test notification, which an empty service also causes.
func (c Check) addLoss(d *draft, l loss) {
	d.cause.lines = []string{lossNote}
	var hints []string
	if len(l.unguarded) > 0 { // for any other job, a pause would only cost the next run
		hints = append(hints, "if a second run would do harm, pause that job until its period ends: "+c.Suggest("pause --allow-unknown --for DURATION", "NAME"))
	}
	if len(l.numbers) > 0 {
		hints = append(hints, "to keep older builds out, store the number that is deployed now: "+c.Suggest("run --sequence NUMBER", "NAME")+" -- true")
	}
	d.greeting.lines = nil
	for _, hint := range append(hints, "see docs/operating.md#when-the-lock-service-has-lost-data") {
		d.greeting.lines = append(d.greeting.lines, c.clean("hint: "+hint))
	}
	d.lostAlarms = c.names(l.alarms)
	d.lostPauses = c.names(l.pauses)
	d.restarted = c.names(l.restarted)
	d.unguarded = c.names(l.unguarded)
	d.lostJobs = c.names(l.jobs)
	d.lostJobs.unlisted = l.unnamedJobs
	d.lostNumbers.isWordList = true
	for _, was := range l.numbers { // another host may have seen a higher one
		d.lostNumbers.items = append(d.lostNumbers.items, item{name: fmt.Sprintf("%s (at least %s)", c.word(was.Name), was.Number)})
	}
}

// names returns a section that only names or counts these locks.
func (c Check) names(locks []string) section {
	s := section{isWordList: true}
	for _, lock := range locks {
		s.items = append(s.items, item{name: c.word(lock)})
	}
	return s
}

// word returns a lock's name as a shell needs it.
func (c Check) word(lock string) string { return c.clean(text.ShellQuote(secret.HideInName(lock))) }

// withoutSettingsHint keeps the alarm of a check without jobs from blaming its settings, when the cause is known to be a loss.
func withoutSettingsHint(alarms []fault) []fault {
	alarms = slices.Clone(alarms)
	for i, f := range alarms {
		if f.sort() == noJobs {
			finding := f.findings[0]
			finding.Hints = verdict.Hints{}
			alarms[i].findings = []verdict.Finding{finding}
		}
	}
	return alarms
}
