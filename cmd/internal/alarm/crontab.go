package alarm

import "strings"

// crontabPrefix begins the topic of an error that --lint has found, and status.Finding.Mistake follows. No lock name has
// a tab, so such an alarm hides no problem of its lock.
const crontabPrefix = "crontab\t"

// mostCrontabTopics keeps a broken file from filling the memory. Further errors wait for a reminder or a free place.
const mostCrontabTopics = 5

// neverStartedRule begins the status.Finding.Mistake of a job that has never started.
const neverStartedRule = "never "

// maxNeverStarted is how many of the crontab topics such jobs may take, so that they leave room for errors.
const maxNeverStarted = 3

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
	return (t.isCrontab() && s.Linted.Partial) || (t.isNeverStarted() && s.Linted.StartsUnknown)
}

// withFewCrontabs drops the crontab entries beyond the limits.
func withFewCrontabs(entries []entry) (kept []entry) {
	crontabs, neverStarted := 0, 0
	for _, e := range entries {
		if e.isNeverStarted() {
			neverStarted++
			if neverStarted > maxNeverStarted {
				continue
			}
		}
		if e.isCrontab() {
			crontabs++
		}
		if !e.isCrontab() || crontabs <= mostCrontabTopics {
			kept = append(kept, e)
		}
	}
	return kept
}
