package testscripts

import "testing"

func TestSkipOnTerminal(t *testing.T) {
	t.Parallel()
	term := newTerminal(t)
	term.typed("for c in false false; do dlock run -q --once-per 1d a $c; done\n")
	term.await("already ran", "(exit code 1 after", "hint: to run it again, add --retry-failed", prompt)
	term.typed("for c in true true false; do dlock run -q --once-per 36500d --aligned b $c; done\n")
	term.await("hint: to run it anyway, leave out --once-per, --aligned\r", "with another command", "--also b", prompt)
}
