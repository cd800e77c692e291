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
	first, rest := cutField(text)
	next, _ := cutField(rest)
	switch t.Format {
	case UserFormat:
		if first != "dlock" && (first == t.Owner || first == "root") {
			return Problem{Text: "the command starts with a user name, but a personal crontab has no user column", Hint: "remove the user name"}
		}
	case SystemFormat:
		// There may be a user named dlock, who runs programs such as flock.
		isDlock := first == "dlock" && (among("run inspect", next) || strings.HasPrefix(next, "-"))
		certain := isDlock || first == "cd" || !userName().MatchString(first)
		likely := isCommand(first) || (first == "dlock" && !dlockWords().MatchString(rest))
		if certain || (likely && first != t.Owner) {
			p := Problem{Text: "the line has no user after its five time fields, so cron ignores it or the whole file", Hint: "put the user, such as root, before the command"}
			return p.errorIf(certain, missingUser)
		}
	}
	return Problem{}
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
