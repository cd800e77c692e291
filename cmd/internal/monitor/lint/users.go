package lint

import (
	"path"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

var (
	userName   = lazyRegexp(`^[\pL\pN_][\pL\pN_.@\\:-]*\$?$`)
	userColumn = lazyRegexp(`^\w[\w.@-]*\s+[^\s\d&|;<>-]`)
)

const userHint = "put the user that should run the job before the command"

// notUsers are programs that often come first in a line, beside wrappers and shells.
const notUsers = "cd echo eval export logger printf sleep source ssh unset"

func isCommand(word string) bool {
	_, isWrapper := wrapperNamed(word)
	_, isShell := dialectOf(word)
	return isWrapper || isShell || syntax.IsKeyword(word) || among(notUsers, word)
}

// cutUser returns the user of a line, and its command. In EitherFormat, it guesses whether the first word is a user.
func (t Table) cutUser(text string) (user, command string) {
	user, command = cutField(text)
	looksLikeUser := !isCommand(user) && userColumn().MatchString(text)
	if next, _ := cutField(command); user == "dlock" { // the program, unless another one follows
		looksLikeUser = next == "dlock" || next == "cd" || path.IsAbs(next)
	}
	if t.Format == SystemFormat || (t.Format == EitherFormat && looksLikeUser) {
		return user, command
	}
	return t.Owner, text
}

// columnProblem finds a user column that a dlock line lacks, or must not have. text is what follows the schedule.
func (t Table) columnProblem(text string) Problem {
	switch t.Format {
	case UserFormat:
		if first, _ := cutField(text); first != "dlock" && (first == t.Owner || first == "root") {
			return Problem{Text: "the command starts with a user name, but a personal crontab has no user column", Hint: "remove the user name"}
		}
	case SystemFormat:
		if column := t.userColumnOf(text); column != present {
			p := Problem{Text: "the line has no user after its five time fields, so cron ignores it or the whole file", Hint: userHint}
			return p.errorIf(column == absent, missingUser)
		}
	}
	return Problem{}
}

// userColumnOf says whether the text after a schedule begins with a user. mayExist means that it looks more like a command.
func (t Table) userColumnOf(text string) presence {
	first, rest := cutField(text)
	next, _ := cutField(rest)
	// There may be a user named dlock, who runs programs such as flock.
	isDlock := first == "dlock" && (among("run inspect", next) || strings.HasPrefix(next, "-"))
	mayBeDlock := first == "dlock" && !dlockWords().MatchString(rest) && !path.IsAbs(next)
	hasFlag := strings.HasPrefix(next, "-") && !among("-n -q -s", next) // cronie and the BSDs allow those after the user
	switch {
	case isDlock, first == "cd", !userName().MatchString(first):
		return absent
	case first == t.Owner, t.system.findUser(first) == present:
		return present
	case isCommand(first), mayBeDlock, hasFlag:
		return mayExist
	}
	return present
}

// showsUserColumn reports whether a line of a crontab names root, or another user right before a command with dlock.
// mayBeUser tells such a user from an unknown wrapper.
func showsUserColumn(text string, mayBeUser func(word string) bool) bool {
	t := Table{Text: text}
	for l := range t.lines(false) {
		user, command := t.cutUser(l.rest)
		isCandidate := user != "" && beginsCommand(command) && l.mentionsDlock(command)
		if user == "root" || (isCandidate && mayBeUser(user)) {
			return true
		}
	}
	return false
}

// beginsCommand reports whether text is more likely to be a command of its own than the arguments of the word before it.
func beginsCommand(text string) bool {
	word, _ := cutField(text)
	switch program := path.Base(word); {
	case word == "exec": // as in "bundle exec"
		return false
	case isCommand(program), among("dlock test . [", program):
		return true
	}
	return strings.ContainsAny(word, "=($")
}

// mayBeArgument reports whether the first call of a line may be none, because its guessed user is a program, as in
// "grep dlock FILE". A call that is typical of dlock settles that.
func (t Table) mayBeArgument(user string, first call) bool {
	isGuess := t.Format == EitherFormat && user != "" && user != "root"
	return isGuess && first.program() == "dlock" && !dlockWords().MatchString(strings.Join(first.args, " ")+" ")
}

// looksInstalled reports whether a call has arguments, and names its program as one would in a crontab.
func (c call) looksInstalled() bool {
	dir := path.Dir(c.args[0])
	return len(c.args) > 1 && (dir == "." || strings.HasSuffix(dir, "bin"))
}
