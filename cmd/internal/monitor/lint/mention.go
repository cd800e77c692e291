package lint

import (
	"os"
	"strings"
)

const noBreakSpace = "\u00a0"

// dlockWords recognizes a call of dlock where the shell's parser finds none: by a subcommand, or by what only a job or
// the check would have. dlock alone is also a name for users and directories.
var dlockWords = lazyRegexp(`(^|[\s/;&|($\x60{"']|:-)(dlock|DLOCK\w*)["'})\x60]*\s+((--\S+|-[bnqv]\S*)(\s+\S+)?\s+)*` +
	`((run|exec|inspect|list|ls|status|acquire|renew|release|flock|lint|pause|resume|silence|rerun|forget|copy|doctor|bench|completion|version|help)([\s;&|)"'\x60]|$)|` +
	`--(cron|once-per|check)\b|[^\s-]\S*\s+(--|-c)\s)`)

// mentionsDlock reports whether text seems to call dlock, perhaps through a variable of the crontab.
func (l line) mentionsDlock(text string) bool {
	left := 5 // keeps a line that repeats a variable from filling the memory
	expanded := os.Expand(text, func(name string) string {
		if value := l.variables[name]; left > 0 && len(value) <= longestValue && strings.Contains(value, "dlock") {
			left--
			return value
		}
		return "$" + name
	})
	return dlockWords().MatchString(strings.ReplaceAll(expanded, noBreakSpace, " "))
}

// onlyPrint reports whether there are calls, and all of them take their arguments as text.
func onlyPrint(calls []call) bool {
	for _, c := range calls {
		if !among("echo printf logger", c.program()) {
			return false
		}
	}
	return len(calls) > 0
}

// Unchecked is the warning for a line that seems to call dlock in a way that lint cannot follow.
var Unchecked = Problem{
	Text: "the line seems to call dlock, but lint can't tell how, so it is not checked",
	Hint: `call dlock directly, or put "# ` + ignoreComment + `" above the line`,
}
