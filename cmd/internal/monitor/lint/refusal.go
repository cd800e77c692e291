package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// These are the limits of Debian's cron: the bytes of a command or a variable, and the lines of a file.
	longestCommand = 998
	maxLines       = 10_003

	ignoresFile  = ", so Debian's cron ignores the whole file"
	scheduleHint = "start it with five time fields, such as 0 2 * * 1-5"
)

var (
	missingNewline = Problem{Text: "the last line has no newline, so cron may ignore it or the whole file", Hint: "add a newline at the end"}

	// validVariable matches the lines that Debian's cron takes as a variable. It reads all others as jobs.
	validVariable = lazyRegexp(`^("[^"=]*"|'[^'=]*'|[^\s="'][^\s=]*|)\s*=\s*("[^"]*"\s*|'[^']*'\s*|[^\s"'].*)$`)
)

// refusal says why Debian's cron ignores the whole file that has this line.
func (t Table) refusal(l line, callsDlock bool) Problem {
	switch {
	case l.busyBox, t.unread.Text != "":
		return Problem{}
	case t.Format == UserFormat: // Debian's crontab program would not have installed it
		return Problem{}
	case l.unterminated: // in an installed file, no deployment can add the newline any more
		return missingNewline.errorIf(callsDlock && t.Format == SystemFormat, ignoredLine)
	case validVariable().MatchString(l.text[:min(len(l.text), longestCommand)]):
		return Problem{}
	case l.variable != "":
		return l.variableRefusal()
	case strings.HasPrefix(l.text, "export "):
		return Problem{Text: "a crontab has no export" + ignoresFile, Hint: "write NAME=VALUE, which cron exports by itself"}
	case t.commandLength(l) > longestCommand:
		return Problem{Text: "the command is longer than 998 bytes" + ignoresFile, Hint: "move the command into a script"}
	case callsDlock && t.columnProblem(l.rest).Text != "": // checkLine has reported the user
		return t.scheduleRefusal(l)
	}
	return cmp.Or(t.scheduleRefusal(l), t.userRefusal(l))
}

// commandLength counts as Debian's cron does, which skips only one blank after the user.
func (t Table) commandLength(l line) int {
	if user, command := t.cutUser(l.rest); command != l.rest {
		return len(l.rest) - len(user+" ")
	}
	return len(l.rest)
}

// isTooLong reports whether a job or a variable comes after the last line that Debian's cron allows.
func (t Table) isTooLong() bool {
	for l := range t.lines(false) {
		if l.number > maxLines {
			return true
		}
	}
	return false
}

func (l line) variableRefusal() Problem {
	switch {
	case l.variables[l.variable] == "":
		return Problem{Text: "the variable has no value" + ignoresFile, Hint: `write NAME=""`}
	case len(l.text) > longestCommand:
		return Problem{Text: "the variable is longer than 998 bytes" + ignoresFile, Hint: "set it in a script"}
	}
	return Problem{Text: "the variable has an open quote, or text after its quotes" + ignoresFile, Hint: `write NAME="VALUE", and put any comment on its own line`}
}

// userRefusal never prints the user, since that word may be anything.
func (t Table) userRefusal(l line) Problem {
	user, command := cutField(l.rest)
	switch {
	case !t.hasUserColumn():
	case strings.HasPrefix(user, "*"):
		return Problem{Text: "the line has more than five time fields" + ignoresFile, Hint: "leave out seconds and years"}
	case t.userColumnOf(l.rest) != present:
		return Problem{Text: "the line has no user after its time fields" + ignoresFile, Hint: userHint}
	case t.system.findUser(user) == absent:
		return Problem{
			Text: "the word after the time fields isn't a user on this host" + ignoresFile,
			Hint: userHint + ", or create the missing user and then touch the file, so that cron reads it again",
		}
	case command == "" && strings.HasSuffix(l.raw, user): // after a blank, cron accepts an empty command
		return Problem{Text: "the line lacks either its user or its command" + ignoresFile, Hint: userHint}
	}
	return Problem{}
}

// scheduleRefusal doesn't use package calendar, because cron accepts much that --cron rejects, such as February 31 or 5-1.
func (t Table) scheduleRefusal(l line) Problem {
	const shorthands = "@reboot @hourly @daily @midnight @weekly @monthly @yearly @annually"
	unlogged := strings.HasPrefix(l.text, "-")
	needsCronie := unlogged || strings.Contains(l.schedule, "~")
	switch {
	case l.busyBox, !t.hasUserColumn(), needsCronie && !t.system.isDebian:
		return Problem{}
	case unlogged:
		return Problem{Text: "the line starts with a -" + ignoresFile, Hint: scheduleHint}
	case among(shorthands, l.schedule):
		return Problem{}
	case strings.HasPrefix(l.schedule, "@"):
		return Problem{Text: "the word after @ isn't a schedule" + ignoresFile, Hint: "use one of " + shorthands}
	}
	for i, list := range strings.Split(l.schedule, " ") {
		if f := timeFields[i]; !f.accepts(list) {
			return Problem{Text: "the line has no valid " + f.name + ignoresFile, Hint: scheduleHint + ". " + f.describe()}
		}
	}
	return Problem{}
}

// timeField is one of the five fields of a schedule.
type timeField struct {
	name        string
	first, last int
	words       string
}

var timeFields = [...]timeField{
	{"minute", 0, 59, ""},
	{"hour", 0, 23, ""},
	{"day of the month", 1, 31, ""},
	{"month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"},
	{"day of the week", 0, 7, "sun mon tue wed thu fri sat"},
}

func (f timeField) describe() string {
	return fmt.Sprintf("The %s goes from %d to %d, and a step needs a range, as in */5", f.name, f.first, f.last)
}

// timeItem splits an item of a list into its values, its step, and whatever follows them. It matches any text.
var timeItem = lazyRegexp(`^(\*|[[:alnum:]]*(?:-[[:alnum:]]*)?)(/[[:alnum:]]*)?(.*)`)

func (f timeField) accepts(list string) bool {
	for item := range strings.SplitSeq(list, ",") {
		parts := timeItem().FindStringSubmatch(item)
		values, step, rest := parts[1], parts[2], parts[3]
		switch {
		case values != "*" && slices.ContainsFunc(strings.Split(values, "-"), f.lacks):
			return false
		case step != "" && !acceptsStep(values, step[1:]):
			return false
		case rest != "": // cron skips the rest of the field, so it reads 1#2 as 1
			return true
		}
	}
	return true
}

func (f timeField) lacks(value string) bool {
	if n, err := strconv.Atoi(value); err == nil {
		return n < f.first || n > f.last
	}
	return !among(f.words, strings.ToLower(value))
}

func acceptsStep(values, step string) bool {
	n, err := strconv.Atoi(step)
	return err == nil && n > 0 && strings.ContainsAny(values, "*-")
}
