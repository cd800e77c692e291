package alarm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/internal/text"
)

// Chat services limit the length of a message.
const (
	mostLocks = 20
	mostLines = 4 // of one topic
)

// message returns the news as text. Its first line can serve as a subject.
func (c Check) message(n news, jobs map[string]int) string {
	m := &draft{listed: map[string]bool{}, unlisted: map[string]bool{}}
	m.line(fmt.Sprintf("dlock: %s (%s, checked on %s)", n.counts(jobs), c.Service, c.Host.Name))
	if n.greeting {
		m.line("This is the first check that this lock service remembers for this receiver. From now on, only news will come.")
	}
	m.faults(n.alarms)
	changed := newestFirst(n.changed)
	ahead := min(len(changed), mostLocks-min(len(n.ended), mostLocks/2)) // they share the room with the recoveries
	m.faults(changed[:ahead])
	n.open = slices.Concat(changed[ahead:], n.open)
	for _, e := range n.ended {
		m.add(status.Finding{Lock: e.Lock, Text: e.describe()})
	}
	if len(m.shown) > 0 && len(m.listed) < mostLocks && len(n.open)+len(n.elsewhere) > 0 {
		m.line("Still open:")
	}
	m.faults(n.open)
	for _, e := range n.elsewhere {
		m.add(status.Finding{Lock: e.Lock, Text: "problem: only " + e.Witness.Name + " can see it. Run there: " + c.Suggest("inspect", e.Lock)})
	}
	if len(m.unlisted) > 0 {
		m.line(fmt.Sprintf("and %s. To list all findings: %s", plural(len(m.unlisted), "more lock"), c.Suggest("inspect --check")))
	}
	for _, hint := range status.HintsOf(m.shown) {
		m.line("hint: " + hint)
	}
	return m.text.String()
}

// counts returns a text such as "1 new alarm, 2 recovered".
func (n news) counts(jobs map[string]int) string {
	var parts []string
	add := func(count int, words string) {
		if count > 0 {
			parts = append(parts, words)
		}
	}
	if n.greeting {
		total := 0
		for _, count := range jobs {
			total += count
		}
		parts = append(parts, "now watching "+plural(total, "job"))
	}
	added := max(0, n.restGrown)
	add(len(n.alarms)+added, plural(len(n.alarms)+added, "new alarm"))
	well := len(slices.DeleteFunc(slices.Clone(n.ended), func(e endedAlarm) bool { return e.how != recovered }))
	add(well, fmt.Sprint(well, " recovered"))
	add(len(n.ended)-well, fmt.Sprint(len(n.ended)-well, " no longer watched"))
	add(-n.restGrown, plural(-n.restGrown, "unnamed alarm")+" ended")
	if added == 0 && len(n.changed) > 0 {
		parts = append(parts, "findings have changed")
	} else if len(parts) == 0 {
		parts = append(parts, "reminder")
	}
	open := len(n.open) + len(n.elsewhere) + len(n.changed) - added
	add(open, plural(open, "alarm")+" still open")
	return strings.Join(parts, ", ")
}

func plural(count int, noun string) string {
	if count != 1 {
		noun += "s"
	}
	return fmt.Sprint(count, " ", noun)
}

func (e endedAlarm) describe() (words string) {
	switch {
	case e.how == forgotten:
		words = "no longer watched: the lock service has forgotten this job"
	case e.how == unobserved && e.hasWitness():
		words = "no longer watched: only " + e.Witness.Name + " could see its problem, and has stopped checking"
	case e.how == unobserved:
		words = "no longer watched: the check runs under this job"
	case e.isOutage():
		words = "recovered: the jobs can be checked again"
	case e.Lock == "":
		words = "recovered: there is a job to watch"
	case e.Unsteady:
		words = "recovered: its problem is over"
	default:
		words = "recovered"
	}
	if e.Since == 0 {
		words += " (the alarm may not have reached you)"
	}
	return words
}

// draft is a message that is being written.
type draft struct {
	text             strings.Builder
	shown            []status.Finding
	listed, unlisted map[string]bool // by lock
}

func (m *draft) line(line string) {
	if strings.HasPrefix(line, "~") { // some versions of mail(1) would run it as a command
		line = " " + line
	}
	m.text.WriteString(text.Safe(line) + "\n")
}

func (m *draft) add(f status.Finding) {
	if !m.listed[f.Lock] && len(m.listed) == mostLocks {
		m.unlisted[f.Lock] = true
		return
	}
	m.listed[f.Lock] = true
	m.shown = append(m.shown, f)
	m.line(f.Line())
}

func newestFirst(list []fault) []fault {
	return slices.SortedStableFunc(slices.Values(list), func(a, b fault) int { return cmp.Compare(a.findings[0].Ago, b.findings[0].Ago) })
}

func (m *draft) faults(list []fault) {
	for _, f := range newestFirst(list) {
		for i, finding := range f.findings {
			if i == mostLines {
				m.add(status.Finding{Lock: f.Lock, Text: "and " + plural(len(f.findings)-i, "more finding")})
				break
			}
			m.add(finding)
		}
	}
}
