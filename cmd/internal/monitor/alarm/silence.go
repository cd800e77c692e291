package alarm

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dlock/dlock/cmd/internal/monitor/verdict"
	"github.com/dlock/dlock/internal/secret"
)

// While a job is silenced, its alarm stays open and nothing is sent, even if it recovers or fails anew. When the silence ends,
// nothing counts as delivered, so people hear either the fault or its end. Since the entry stays, a check with an earlier
// release doesn't raise the alarm again.

func (e entry) isSilenced() bool { return e.Kinds&verdict.Silenced != 0 }

// withSilences takes the silenced faults out of the findings, and gives each an entry. It adds the news about silences to n.
func (s observation) withSilences(n *news, old memory) (observation, memory) {
	if !s.seesJobs() {
		return s, old
	}
	withheld := s.withheldKinds(old)
	s.Checked = s.WithoutSilenced()
	old.Open = slices.Clone(old.Open)
	for i, e := range old.Open {
		switch isCovered := s.isCovered(e, withheld[e.topic] != 0); {
		case isCovered && !e.isSilenced():
			n.addSilenced(e.name(), s.Locks[e.name()].Silence)
			fallthrough
		case isCovered:
			old.Open[i] = e.withholding(withheld[e.topic])
		case e.isSilenced():
			old.Open[i].Kinds = 0
			s = s.withEndOfSilence(e.topic)
		}
		delete(withheld, e.topic)
	}
	for _, t := range slices.SortedFunc(maps.Keys(withheld), func(a, b topic) int { return cmp.Compare(a.Lock, b.Lock) }) {
		if e := (entry{topic: t}); s.isCovered(e, true) {
			old.Open = append(old.Open, e.withholding(withheld[t]))
		}
	}
	return s, old
}

// addSilenced names a lock once, even if its runs and its log each have an alarm.
func (n *news) addSilenced(lock, silence string) {
	if !slices.ContainsFunc(n.silenced, func(f verdict.Finding) bool { return f.Lock == lock }) {
		n.silenced = append(n.silenced, verdict.Finding{Lock: lock, Text: silence})
	}
}

// withheldKinds returns what the check would have told about each topic if its lock weren't silenced.
func (s observation) withheldKinds(old memory) map[topic]verdict.Kind {
	kinds := map[topic]verdict.Kind{}
	for _, f := range s.Findings {
		if s.IsSilenced(f) {
			kinds[topicOf(f)] |= f.Kind
		}
	}
	for _, f := range s.PastFailures {
		isUntold := old.Told != 0 && seconds(f.Ended.Unix()) > old.Told
		if isUntold && s.Locks[f.Lock].Silence != "" {
			kinds[topic{Lock: f.Lock}] |= verdict.Failed
		}
	}
	return kinds
}

// isCovered reports whether a silence covers all that is wrong with a topic. The silenced findings must be gone already.
func (s observation) isCovered(e entry, hasSilencedFinding bool) bool {
	isAboutRuns := e.sort() == badRuns || hasSilencedFinding || e.isSilenced()
	hasOtherFinding := slices.ContainsFunc(s.Findings, func(f verdict.Finding) bool { return topicOf(f) == e.topic })
	return s.Locks[e.name()].Silence != "" && isAboutRuns && !hasOtherFinding
}

func (e entry) withholding(kinds verdict.Kind) entry {
	e.Withheld = undelivered(e.Withheld|kinds, e.Kinds)
	e.Kinds |= verdict.Silenced
	return e
}

// undelivered returns the kinds that people haven't heard of. One failure stands for all.
func undelivered(kinds, delivered verdict.Kind) verdict.Kind {
	if delivered&verdict.AnyFailure != 0 {
		delivered |= verdict.AnyFailure
	}
	return kinds &^ delivered
}

// withEndOfSilence explains why a known fault comes as a new alarm.
func (s observation) withEndOfSilence(t topic) observation {
	if i := slices.IndexFunc(s.Findings, func(f verdict.Finding) bool { return topicOf(f) == t && f.CanBeSilenced() }); i >= 0 {
		s.Findings = slices.Clone(s.Findings)
		s.Findings[i].Log = slices.Concat([]string{"  its silence has ended"}, s.Findings[i].Log)
	}
	return s
}

// tellingWithheld returns a recovery that also says what has happened during a silence.
func (s observation) tellingWithheld(e endedAlarm) endedAlarm {
	if e.how == recovered && e.Withheld&verdict.AnyFailure != 0 {
		e.how = unseen
		e.lastRun = cmp.Or(s.Locks[e.Lock].LastFailure, "while it was silenced; "+e.lastRun)
	}
	return e
}

// describeWithheld returns what follows the text of an alarm's end, or "".
func (e endedAlarm) describeWithheld() string {
	switch {
	case e.Withheld&verdict.Missed != 0:
		return " (it missed a run while it was silenced)"
	case e.Withheld&verdict.TooLong != 0:
		return " (a run took too long while it was silenced)"
	case e.Withheld&verdict.LostLog != 0:
		return " (a run couldn't write its log while it was silenced)"
	}
	return ""
}

// silenceHint returns the hint of a reminder for the first fault that a silence would cover, or "".
func (c Check) silenceHint(open []fault) string {
	for _, f := range open {
		if f.findings[0].CanBeSilenced() {
			return "if you'll fix " + secret.HideInName(f.name()) + " later, silence it until then: " + c.Suggest("silence --for 3d", f.name())
		}
	}
	return ""
}
