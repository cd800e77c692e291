package lint

import (
	"cmp"
	"slices"
	"strings"
)

// lineCommand is the command of a line, and what it has to do with dlock.
type lineCommand struct {
	shellLine
	dlockCalls    []call
	mentionsDlock bool // it seems to call dlock, perhaps in a way that lint can't follow
}

// readCommand finds dlock in a line. Where the line's user is only a guess, it allows for that word being a program.
func (c *checker) readCommand(t Table, l line) lineCommand {
	user, text := t.cutUser(l.rest)
	userIsGuess := t.Format == EitherFormat && user != ""
	s := c.readAsShell(l, text)
	if !s.parsed && userIsGuess {
		s = c.readAsShell(l, l.rest)
	}
	calls := slices.DeleteFunc(slices.Clone(s.calls), func(c call) bool { return c.program() != "dlock" })

	// With too few time fields, the schedule or the user has swallowed the start of the command.
	wholeLine := l.schedule + " " + strings.TrimSuffix(l.rest, text) + s.code
	inWords := l.mentionsDlock(wholeLine) && (s.cut || !onlyPrint(s.calls))
	mentioned := inWords || (userIsGuess && user == "dlock")
	if len(s.calls) > 0 && t.mayBeArgument(user, s.calls[0]) {
		return lineCommand{shellLine: s, dlockCalls: calls[1:], mentionsDlock: mentioned || calls[0].looksInstalled()}
	}
	return lineCommand{shellLine: s, dlockCalls: calls, mentionsDlock: mentioned}
}

// shellLine is a command as its shell gets it.
type shellLine struct {
	text   string
	cut    bool   // cron has removed something other than a comment
	code   string // the command as it is written, without its comment
	parsed bool   // the calls are known, even if it is broken for this shell
	broken *syntaxError
	calls  []call
}

func (c *checker) readAsShell(l line, written string) shellLine {
	shell := cmp.Or(l.variables["SHELL"], "/bin/sh")
	text, _, cut := l.asCronPasses(written, false)
	script, broken := c.parse(shell, text)
	s := shellLine{text: text, cut: cut, code: written, parsed: script != nil, broken: broken}
	if !s.parsed {
		return s
	}
	valid := strings.ToValidUTF8(text, "_") // as the parser has seen it
	if end := script.End().Offset(); strings.Contains(valid[end:], "#") {
		s.code = valid[:end]
		s.cut = false
	}
	_, knownShell := dialectOf(shell)
	s.calls = callsOf(script, l.lookup, l.setting, position{conditional: !knownShell})
	return s
}
