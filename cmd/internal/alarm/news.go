package alarm

import (
	"cmp"
	"slices"
	"time"

	"github.com/dlock/dlock/cmd/internal/show/status"
)

const (
	// calm is how long a problem or an outage must stay away.
	calm = 15 * time.Minute
	// reminderPause is a day, less the delay of cron.
	reminderPause = 24*time.Hour - time.Minute
	// witnessGone is the silence after which a host no longer counts as checking. It allows for an hourly check.
	witnessGone = time.Hour + calm
)

// fault has the present findings of one topic.
type fault struct {
	topic
	findings []status.Finding
}

func faultsOf(found []status.Finding) (faults []fault) {
	index := map[topic]int{}
	for _, f := range found {
		t := topicOf(f)
		i, known := index[t]
		if !known {
			i = len(faults)
			index[t] = i
			faults = append(faults, fault{topic: t})
		}
		faults[i].findings = append(faults[i].findings, f)
	}
	return faults
}

func indexOf(faults []fault, t topic) int {
	return slices.IndexFunc(faults, func(f fault) bool { return f.topic == t })
}

func (f fault) kinds() (all status.Kind) {
	for _, finding := range f.findings {
		all |= finding.Kind
	}
	return all
}

func (f fault) onlyHere() bool { return f.findings[0].OnlyHere }

// countsInDigest reports whether every check finds the fault, on any host and with any release.
func (f fault) countsInDigest() bool { return !f.onlyHere() && f.topic != degraded }

// hasOtherKind reports whether a finding has none of the delivered kinds.
func (f fault) hasOtherKind(delivered status.Kind) bool {
	return slices.ContainsFunc(f.findings, func(finding status.Finding) bool { return finding.Kind&delivered == 0 })
}

// ending says why an alarm is over.
type ending int

const (
	notEnded ending = iota
	recovered
	forgotten  // the lock service no longer knows the job
	unobserved // no check looks at it any longer
	superseded // its job has an alarm for a bad run, so it ends without a message
)

type endedAlarm struct {
	entry
	how     ending
	lastRun string // see status.Checked.GoodRuns
}

// news is the content of a message.
type news struct {
	greeting bool
	reminder bool
	alarms   []fault
	ended    []endedAlarm

	// If the digest of a full record has changed:
	changed   []fault // those without an entry. Any of them may be new
	restGrown int     // negative if there are fewer

	// These alone cause no message.
	open      []fault
	elsewhere []entry // problems that only another host can see
}

func (n news) isEmpty() bool {
	return !n.greeting && !n.reminder && len(n.alarms)+len(n.ended)+len(n.changed) == 0 && n.restGrown == 0
}

// sight is what one check sees.
type sight struct {
	status.Checked
	host Host
	now  seconds
}

// seesJobs reports whether the lock service has answered.
func (s sight) seesJobs() bool { return s.Jobs != nil }

// compare returns what is new, and the memory after its delivery. It reads no clock and changes no argument.
func (s sight) compare(old memory) (n news, next memory) {
	faults := faultsOf(s.Findings)
	remind := old.reminderDue(s.now)
	var entries []entry
	for _, e := range old.Open {
		if old.Marked { // the last message may have told its end
			e.Kinds = 0
		}
		if i := indexOf(faults, e.topic); i >= 0 {
			entries = append(entries, s.found(e, faults[i]))
			continue
		}
		e, how := s.notFound(e, remind)
		if how == superseded {
			continue
		}
		if how != notEnded {
			n.ended = append(n.ended, endedAlarm{e, how, s.GoodRuns[e.Lock]})
			continue
		}
		entries = append(entries, e)
		if e.hasWitness() && e.Clear == 0 && s.seesJobs() {
			n.elsewhere = append(n.elsewhere, e)
		}
	}
	for _, f := range old.unlisted(faults) {
		entries = append(entries, s.found(entry{topic: f.topic}, f))
	}
	next = old.with(entries)
	next.Marked = false
	if s.nobodyWaitsSince(next.overflow.Seen) {
		next.overflow = overflow{}
	}
	if s.seesJobs() {
		next.Rest = restOf(next.unlisted(s.asCounted(faults, old)))
	}
	s.classify(&n, faults, old, next)
	n.reminder = (remind || old.Marked) && len(n.open)+len(n.elsewhere) > 0
	if remind && len(faults)+len(n.elsewhere) > 0 {
		next.Reminded = s.now
	}
	return n, next
}

// classify adds each fault to the alarms, the changed or the open ones.
func (s sight) classify(n *news, faults []fault, old, next memory) {
	wasFull := old.Rest.Count > 0 && s.seesJobs()
	present := restOf(old.unlisted(s.asCounted(faults, old)))
	for _, f := range faults {
		e, listed := old.find(f.topic)
		_, hasRoom := next.find(f.topic)
		inDigest := wasFull && !listed && f.countsInDigest()
		wouldRepeat := f.onlyHere() && !hasRoom && !f.isNeverStarted() // at each check, so it waits for the reminder
		switch {
		case inDigest && present != old.Rest:
			n.changed = append(n.changed, f)
		case inDigest, wouldRepeat, !f.hasOtherKind(e.Kinds) && !f.failsLongRun(e.Kinds):
			n.open = append(n.open, f)
		default:
			n.alarms = append(n.alarms, f)
		}
	}
	if wasFull {
		n.restGrown = min(present.Count-old.Rest.Count, len(n.changed)) // a further copy is no news
	}
}

// found returns the entry of a fault that is present.
func (s sight) found(e entry, f fault) entry {
	e.Kinds |= f.kinds() | f.longRunKinds(e.Kinds)
	e.Clear = 0
	e.Since = cmp.Or(e.Since, s.now)
	if f.topic == degraded {
		return s.witnessed(e)
	}
	if f.onlyHere() {
		e.Witness = s.witnessFor(e.topic)
		e.Seen = s.now
	}
	return e
}

// notFound decides about an alarm for which this check has no finding.
func (s sight) notFound(e entry, remind bool) (entry, ending) {
	ofOtherHost := e.hasWitness() && e.Witness != s.witnessFor(e.topic)
	isOwnJob := !e.Unsteady && slices.Contains(s.Own, e.Lock) && s.Jobs[e.Lock] == 0
	switch {
	case !e.isOutage() && !s.seesJobs(), s.mayBeCopy(e):
		return e, notEnded
	case e.isNeverStarted():
		return s.notOverdue(e)
	case ofOtherHost, isOwnJob:
		if remind && s.now.since(e.Seen) >= witnessGone {
			return e, unobserved
		}
		return e, notEnded
	case e.isLintError() && s.Linted.Partial:
		e.Clear = 0
		e.Seen = s.now
		return e, notEnded
	case e.Unsteady && e.Clear == 0:
		e.Clear = s.now
		return e, notEnded
	case e.Unsteady && s.now.since(e.Clear) < calm:
		return e, notEnded
	case e.Unsteady && s.isFailing(e.topic):
		return e, superseded
	case e.Unsteady, e.Lock == "":
		return e, recovered
	case slices.ContainsFunc(s.Findings, func(f status.Finding) bool { return topicOf(f).Lock == e.Lock }):
		return e, notEnded // its problem may hide the job
	case s.seesLongRun(e):
		return e, notEnded
	case s.Jobs[e.Lock] == 0:
		return e, forgotten
	}
	return e, recovered
}

// isFailing reports whether the job of a topic is reported for a bad or missing run, so that "recovered" would be untrue.
func (s sight) isFailing(t topic) bool {
	return slices.ContainsFunc(s.Findings, func(f status.Finding) bool {
		return f.Kind&(status.AnyFailure|status.Missed) != 0 && t.concerns(f.Lock)
	})
}

// reminderDue reports whether a day has passed since the last reminder and since the oldest alarm.
func (m memory) reminderDue(now seconds) bool {
	return slices.ContainsFunc(m.Open, func(e entry) bool { return now.since(max(m.Reminded, e.Since)) >= reminderPause })
}
