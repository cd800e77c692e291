package schedule

import (
	"encoding/json"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/schedule/excerpt"
	"github.com/dlock/dlock/internal/stored"
)

// The limits of a stored Log. Sizes are bytes of JSON.
const (
	logSize     = 1000
	logPathSize = 200
	logHeadSize = 400 // the path, and what dlock itself has to say
)

// Log is what a run with --log has left for its alarm, if it has failed or could not write that log.
type Log struct {
	Path     string
	Cause    string   // what dlock itself knows about the failure. It is stored as the first line
	Lines    []string // the end of its output. Only an excerpt is stored
	Unopened string   // in place of Lines: why dlock could not open the file or, after a success, write to it
}

// storedLog is a Log within its limits. It has no slice, so that starts stay comparable.
type storedLog struct {
	Path     string `json:"path,omitempty"`
	Lines    string `json:"lines,omitempty"`
	Unopened string `json:"unopened,omitempty"`
}

// Excerpt returns the lines that an alarm would show.
func (l Log) Excerpt() []string { return l.trimmed().lines() }

// trimmed reduces the log to an excerpt that fits.
func (l Log) trimmed() (s storedLog) {
	s.Path = cut(l.Path, func(path string) bool { return storedLog{Path: path}.size() <= logPathSize })
	s.Unopened = cut(l.Unopened, func(why string) bool { return storedLog{Path: s.Path, Unopened: why}.size() <= logHeadSize })
	cause := cut(l.Cause, func(cause string) bool { return storedLog{Path: s.Path, Lines: cause}.size() <= logHeadSize })
	with := func(lines []string) storedLog {
		return storedLog{s.Path, strings.Trim(cause+"\n"+strings.Join(lines, "\n"), "\n"), s.Unopened}
	}
	return with(excerpt.Of(l.Lines, logSize, func(lines []string) int { return with(lines).size() }))
}

// cut returns text if it fits, or else the longest beginning that fits with an ellipsis.
func cut(text string, fits func(string) bool) (kept string) {
	if fits(text) {
		return text
	}
	for end := range text {
		if !fits(text[:end] + "…") {
			break
		}
		kept = text[:end] + "…"
	}
	return kept
}

// MarshalJSON writes ASCII, since a database that refused a job's output would also refuse its result.
func (s storedLog) MarshalJSON() ([]byte, error) {
	type fields storedLog
	text, err := json.Marshal(fields(s))
	return stored.ASCII(text), err
}

func (s storedLog) size() int {
	text, _ := s.MarshalJSON() // strings cannot fail
	return len(text)
}

// log returns nil if the run has left none.
func (s storedLog) log() *Log {
	if s == (storedLog{}) {
		return nil
	}
	return &Log{Path: s.Path, Lines: s.lines(), Unopened: s.Unopened}
}

func (s storedLog) lines() []string {
	return strings.FieldsFunc(s.Lines, func(r rune) bool { return r == '\n' })
}

// finish stores the result of a start, with its log if it has failed or could not write it. It removes the logs of the job's earlier runs.
func (rec *record) finish(own *start, ran *backend.Result, log storedLog) {
	for i, s := range rec.Starts {
		if s.Length == own.Length {
			rec.Starts[i].Log = storedLog{}
		}
	}
	own.Result = ran
	own.WarnAfter = 0
	if !own.succeeded() || log.Unopened != "" {
		own.Log = log
	}
}
