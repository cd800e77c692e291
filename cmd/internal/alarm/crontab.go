package alarm

import (
	"slices"
	"strings"
	"time"
)

// crontabPrefix begins the topic of an error that --lint has found, and status.Finding.Mistake follows. No lock name has
// a tab, so such an alarm hides no problem of its lock.
const crontabPrefix = "crontab\t"

// mostCrontabTopics keeps a broken file from filling the memory. Further errors wait for a reminder or a free place.
const mostCrontabTopics = 5

// neverStartedRule begins the status.Finding.Mistake of a job that has never started.
const neverStartedRule = "never "

// maxNeverStarted is how many of the crontab topics such jobs normally take, so that they leave room for errors and other hosts.
const maxNeverStarted = 3

// reminderLead lets a check send the reminder before the others do, even if it only runs hourly.
const reminderLead = seconds(time.Hour / time.Second)

func (t topic) isNeverStarted() bool {
	return strings.HasPrefix(t.Lock, crontabPrefix+neverStartedRule)
}

func (t topic) isCrontab() bool { return strings.HasPrefix(t.Lock, crontabPrefix) }

// crontabLine names the line by its lock, or else by its schedule.
func (t topic) crontabLine() string {
	switch _, subject, _ := strings.Cut(t.Lock, " "); {
	case subject == "":
		return "crontab line"
	case strings.ContainsAny(subject, " @"):
		return "crontab line at '" + subject + "'"
	default:
		return "crontab line of " + subject
	}
}

// witnessFor returns who this check is, as far as a topic is concerned. For a crontab, that differs from a check of
// another user, without --lint, or of an earlier release, so none of those starts a recovery.
func (s sight) witnessFor(t topic) Host {
	if t.isNeverStarted() { // up to 0.9.0, a check with --lint has the same reader, but doesn't find these
		return Host{Name: s.host.Name, PIDNS: s.Linted.Reader + ":starts"}
	}
	if t.isCrontab() {
		return Host{Name: s.host.Name, PIDNS: s.Linted.Reader}
	}
	if t == degraded {
		return degradedWitness
	}
	return s.host
}

// mayOverlook reports whether the check could not read all that it needs to find a topic.
func (s sight) mayOverlook(t topic) bool {
	if subject, ok := strings.CutPrefix(t.Lock, crontabPrefix+neverStartedRule); ok {
		return s.Linted.Partial || s.Linted.StartsUnknown || slices.Contains(s.Linted.Undecided, subject)
	}
	return t.isCrontab() && s.Linted.Partial
}

// hidesNeverStarted reports whether a check has found jobs that never started, and none of them has an entry. No other host's
// message would then mention them.
func hidesNeverStarted(entries []entry, faults []fault) bool {
	isListed := func(e entry) bool { return e.isNeverStarted() && indexOf(faults, e.topic) >= 0 }
	return slices.ContainsFunc(faults, fault.isNeverStarted) && !slices.ContainsFunc(entries, isListed)
}

// admitsNeverStarted reports whether another job that never started may get an entry.
func admitsNeverStarted(entries []entry, faults []fault) bool {
	return countEntries(entries, entry.isNeverStarted) < maxNeverStarted || hidesNeverStarted(entries, faults)
}

func countEntries(entries []entry, matches func(entry) bool) (count int) {
	for _, e := range entries {
		if matches(e) {
			count++
		}
	}
	return count
}

// withFewCrontabs drops the crontab entries beyond the limit. Jobs that never started get the places that errors leave.
func withFewCrontabs(entries []entry) (kept []entry) {
	isError := func(e entry) bool { return e.isCrontab() && !e.isNeverStarted() }
	forErrors := mostCrontabTopics
	forJobs := mostCrontabTopics - countEntries(entries, isError)
	for _, e := range entries {
		switch {
		case isError(e) && forErrors > 0:
			forErrors--
		case e.isNeverStarted() && forJobs > 0:
			forJobs--
		case e.isCrontab():
			continue
		}
		kept = append(kept, e)
	}
	return kept
}
