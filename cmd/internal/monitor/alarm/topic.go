package alarm

import (
	"strings"

	"github.com/dlock/dlock/cmd/internal/monitor/verdict"
)

// topic is what one alarm is about. The jobs of a lock and its problems are apart, since they end by different rules.
// Its fields are the stored form, and only this file knows how they spell a sort.
type topic struct {
	Lock         string `json:"l,omitempty"`
	Intermittent bool   `json:"u,omitempty"` // the fault may come and go
}

// alarmSort decides who can see an alarm's fault, when the alarm ends, and how it's worded.
type alarmSort int

const (
	badRuns      alarmSort = iota // the failed, missed or long runs of a lock's jobs
	noJobs                        // the check has nothing to watch
	outage                        // the check can't use its lock service
	serversDown                   // the lock service works without some of its servers
	lockProblem                   // such as a suspended holder
	timeZones                     // of a lock. That problem lasts for days, and would hide its others
	lostLog                       // of a job. It too can last for days
	lintError                     // of a crontab line
	neverStarted                  // the job of a crontab line
)

// No lock name has a tab, so none of these topics can be taken for a lock's.
const (
	zoneSuffix       = "\ttime zones"
	logSuffix        = "\tlog"
	crontabPrefix    = "crontab\t" // verdict.Finding.Mistake follows
	neverStartedRule = "never "    // begins such a Mistake, and the line's subject follows
	degradedName     = "the lock service"
)

var degraded = topic{Lock: degradedName + "\t", Intermittent: true}

func topicOf(f verdict.Finding) topic {
	switch {
	case f.Mistake != "":
		return topic{crontabPrefix + f.Mistake, true}
	case f.Kind == verdict.Degraded:
		return degraded
	case f.Kind == verdict.OtherZone:
		return topic{f.Lock + zoneSuffix, true}
	case f.Kind == verdict.LostLog:
		return topic{f.Lock + logSuffix, true}
	}
	return topic{f.Lock, f.Kind&(verdict.Problem|verdict.Unchecked|verdict.Unwritable) != 0}
}

func neverStartedTopic(subject string) topic {
	return topic{Lock: crontabPrefix + neverStartedRule + subject, Intermittent: true}
}

func (t topic) sort() alarmSort {
	switch {
	case t == topic{}:
		return noJobs
	case t.Lock == "":
		return outage
	case t == degraded:
		return serversDown
	case strings.HasPrefix(t.Lock, crontabPrefix+neverStartedRule):
		return neverStarted
	case strings.HasPrefix(t.Lock, crontabPrefix):
		return lintError
	case strings.HasSuffix(t.Lock, zoneSuffix):
		return timeZones
	case strings.HasSuffix(t.Lock, logSuffix):
		return lostLog
	case t.Intermittent:
		return lockProblem
	}
	return badRuns
}

func (t topic) isOutage() bool { return t.sort() == outage }

func (t topic) isNeverStarted() bool { return t.sort() == neverStarted }

func (t topic) isCrontab() bool { return t.sort() == lintError || t.sort() == neverStarted }

// name returns the name of the lock, the crontab line or the service.
func (t topic) name() string {
	switch t.sort() {
	case lintError, neverStarted:
		return t.crontabLine()
	case serversDown:
		return degradedName
	case timeZones:
		return strings.TrimSuffix(t.Lock, zoneSuffix)
	case lostLog:
		return strings.TrimSuffix(t.Lock, logSuffix)
	}
	return t.Lock
}

// concerns reports whether the topic is about this lock or its crontab line.
func (t topic) concerns(lock string) bool {
	switch t.sort() {
	case lintError, neverStarted:
		return verdict.IsSubjectOf(t.subject(), lock)
	case serversDown:
		return false
	}
	return t.name() == lock
}

// subject returns the part of a crontab's topic that follows the rule.
func (t topic) subject() string {
	_, subject, _ := strings.Cut(t.Lock, " ")
	return subject
}

// crontabLine names the line by its lock, or else by its schedule.
func (t topic) crontabLine() string {
	switch subject := t.subject(); {
	case subject == "":
		return "crontab line"
	case strings.ContainsAny(subject, " @"):
		return "crontab line at '" + subject + "'"
	default:
		return "crontab line of " + subject
	}
}
