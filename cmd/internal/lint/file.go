package lint

import "strings"

const (
	lineEndHint = `convert the file: perl -pi -e 's/\r\n?/\n/g' FILE`

	// longestCommand is the most bytes that Debian's cron accepts.
	longestCommand = 998
)

var missingNewline = Problem{Text: "the last line has no newline, so cron may ignore it or the whole file", Hint: "add a newline at the end"}

// savingProblems returns what cron may dislike about the way the file was saved. They are only warnings, since crons
// differ, and a deployment may still convert the file.
func (t Table) savingProblems() (found []Finding) {
	add := func(offset int, p Problem) {
		found = append(found, Finding{File: t.Name, Line: 1 + strings.Count(t.Text[:offset], "\n"), Problem: p})
	}
	if t.unsafe.Text != "" {
		add(0, t.unsafe)
	}
	if strings.HasPrefix(t.Text, byteOrderMark) {
		add(0, Problem{Text: "the file starts with a byte order mark (BOM), which cron takes as part of this line", Hint: "save the file as UTF-8 without a BOM"})
	}
	if i := strings.IndexByte(t.Text, '\r'); i >= 0 {
		add(i, Problem{Text: "the file has Windows line endings (CRLF), and cron passes each carriage return on to the command", Hint: lineEndHint})
	}
	return found
}

// refusal says why Debian's cron ignores the whole file that has this line, whether or not the line calls dlock.
func (t Table) refusal(l line) Problem {
	const ignored = ", so Debian's cron ignores the whole file"
	_, command := t.cutUser(l.rest)
	switch {
	case l.busyBox, t.Format == UserFormat: // Debian's crontab program would not have installed it
	case l.unterminated:
		return missingNewline
	case l.variable != "" && strings.HasSuffix(l.text, "=") && l.variables[l.variable] == "":
		return Problem{Text: "the variable has no value" + ignored, Hint: `write NAME=""`}
	case strings.HasPrefix(l.text, "export "):
		return Problem{Text: "a crontab has no export" + ignored, Hint: "write NAME=VALUE, which cron exports by itself"}
	case len(command) > longestCommand:
		return Problem{Text: "the command is longer than 998 bytes" + ignored, Hint: "move the command into a script"}
	}
	return Problem{}
}

var dlockVariable = lazyRegexp(`^DLOCK_[A-Z_]+$`)

// droppedVariable warns about a setting that never reaches dlock.
func (l line) droppedVariable() Problem {
	if !l.busyBox || !dlockVariable().MatchString(l.variable) {
		return Problem{}
	}
	return Problem{
		Text: "BusyBox's crond doesn't pass " + l.variable + " on to jobs",
		Hint: "set it in each line instead: " + l.variable + "=VALUE dlock run …",
	}
}
