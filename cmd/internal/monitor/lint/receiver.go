package lint

import (
	"os/user"
	"path"
	"strconv"
	"strings"
)

// changesUser matches a line that may give the check other permissions or another home.
var changesUser = lazyRegexp(`\b(sudo|doas|su|runuser|setpriv)\s|\bHOME=`)

// neverProgram matches a --notify that is a mail address, or a file named as in the manual. It fails on any host.
var neverProgram = lazyRegexp(`^((mailto:)?[\w.+-]+@[\w.,@+-]+|[\w/.~$` + unknownWords + `+-]+\.url)$`)

// fullPath matches a --notify that is nothing but a full path.
var fullPath = lazyRegexp(`^/[\w/.+-]+$`)

// fixedPath matches a path that doesn't depend on the directory, or has a ~ or $ that the shell has left, as in --notify-file=~/FILE.
var fixedPath = lazyRegexp(`^(/|~/|\$)`)

// noProgram is only a warning, because the check never looks for programs, and must find the same errors as dlock lint.
var noProgram = Problem{
	Text: "the check's --notify is neither a URL nor a program, so it sends no alarms",
	Hint: "use --notify-file for a file that contains a URL. For email, see docs/monitoring.md",
}

// receiverProblem finds a check that can't use its receiver. It has no way to report that itself.
func (c *checker) receiverProblem(l line, j job, dlock call) Problem {
	if !strings.Contains(l.rest, "--notify") {
		return Problem{}
	}
	if neverProgram().MatchString(dlock.flagValue("--notify", unknownText)) {
		return noProgram
	}
	if c.ReadReceiver == nil || j.anyHost || dlock.conditional || dlock.delayed || changesUser().MatchString(l.rest) {
		return Problem{}
	}
	runsAs, err := user.Lookup(j.user)
	if err != nil {
		return Problem{}
	}
	if program := dlock.flagValue("--notify", runsAs.HomeDir); fullPath().MatchString(program) && c.find(program, dlock.variables) == absent {
		return noProgram
	}
	return c.receiverFileProblem(l, dlock.flagValue("--notify-file", runsAs.HomeDir), runsAs)
}

func (c *checker) receiverFileProblem(l line, file string, runsAs *user.User) Problem {
	isPlain := Known(file) && !strings.ContainsAny(file, wildcards) && !isDevice(file)
	mayBeWritten := strings.Count(l.rest, "/"+path.Base(file)) > 1 // by the line itself
	if !fixedPath().MatchString(file) || !isPlain || mayBeWritten {
		return Problem{}
	}
	uid, _ := strconv.Atoi(runsAs.Uid)
	err := c.ReadReceiver(file, uid)
	if err == nil {
		return Problem{}
	}
	hint := "save the receiver's URL in that file, and make sure that the line's user can read it"
	if !path.IsAbs(file) {
		hint = "write out the file's full path, because its ~ or $ isn't expanded there"
	}
	return Rejection(Problem{Text: "the check can't use its --notify-file, so it sends no alarms: " + err.Error(), Hint: hint})
}

// flagValue returns the value of a flag, or "".
func (c call) flagValue(flag, home string) (found string) {
	variables := c.variables.Or(Variables(anyVariables).with("HOME", home))
	home, _ = variables("HOME")
	previous := ""
	for _, w := range c.words {
		word := variables.expand(w.Parts, false)
		if strings.HasPrefix(w.Lit(), "~/") {
			word = strings.Replace(word, unknownText, home, 1)
		}
		if previous == flag {
			found = word
		} else if value, ok := strings.CutPrefix(word, flag+"="); ok {
			found = value
		}
		previous = word
	}
	return found
}
