package excerpt

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// sign is something that makes a line more or less likely to state an error.
type sign struct {
	weight  int
	pattern *regexp.Regexp
}

// likely is the score from which a line has more than a stray word in its favour.
const likely = 2

var signs = sync.OnceValue(func() []sign {
	const (
		severity = `(error|exception|fatal|panic(ked)?|critical|severe|fail(ed|ure)?|abort(ed|ing)?|\berr|fehler|erreur|ошибка)`
		reason   = `can(not|'t)|could( not|n't)|unable|no (such|space|route)|not (found|exist|permitted)|denied|refused|rejected|invalid|` +
			`missing|unknown|undefined|unexpected|unreachable|timed out|expired|exceeded|too many|out of memory|killed|fault|read-only`
		wordEnd = `(\.?(\s|$)|[:,;!"')\[\]])` // so that a file such as errors/failed.html does not count
	)
	return []sign{
		{1, regexp.MustCompile(`(?i)` + severity + wordEnd)},
		{1, regexp.MustCompile(`(?i:` + severity + `[:!")\[\]])|\b(ERROR|FATAL|CRITICAL)\b|^E: `)}, // used as a label
		{2, regexp.MustCompile(`(?i)\b(` + reason + `)` + wordEnd)},
		{1, regexp.MustCompile(`(?i)(^|\s)(no|not|bad|wrong|empty|must|corrupt(ed)?|mismatch|conflict|timeout|locked)` + wordEnd)},
		{1, regexp.MustCompile(`^\S+: .*\S: +[^\d\s]`)}, // "program: file: reason", in any language
		{2, regexp.MustCompile(` at \S+( line |:)\d+[.,:]`)},
		{-3, regexp.MustCompile(`(?i)(warn(ing)?|\b(info|debug|notice|note|hint))[:"\]]|(?-i:\b(WARN(ING)?|INFO|DEBUG)\b)`)},
		{-2, regexp.MustCompile(`(?i)(^|\s)(0|no) ` + severity + `|` + severity + `[=:] ?0([\s,]|$)`)},
	}
})

// frame matches the usual lines of a stack trace, and lines that only underline or close another.
var frame = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\s+(at (\S+$|.*[(:<])|from \S+:\d|File "|\.\.\. \d|\S+:\d+( \+0x|: ?in |$))|^#\d+ (\S+\(\d+\):|\{)|^[\w/-]+\.\S+\([^"']*\)$|^[\s^~|}]+$`)
})

func score(line string) (total int) {
	if frame().MatchString(line) {
		return 0
	}
	for _, s := range signs() {
		if s.pattern.MatchString(line) {
			total += s.weight
		}
	}
	return total
}

// findErrors returns the indexes of up to two lines that look like the error. The first is the most convincing one. That
// may be an error that the job survived, so the second is the latest likely one that the last lines would not show.
func findErrors(lines []string) []int {
	scores := make([]int, len(lines))
	seen := map[string]bool{}
	var found []int // the latest first
	for i, line := range slices.Backward(lines) {
		if !seen[line] {
			scores[i] = score(line)
		}
		seen[line] = true
		if scores[i] > 0 {
			found = append(found, i)
		}
	}
	if len(found) == 0 {
		return nil
	}
	best := slices.MaxFunc(found, func(a, b int) int { return cmp.Compare(scores[a], scores[b]) })
	isHeading := strings.HasSuffix(lines[best], ":") || strings.HasSuffix(lines[best], "!")
	if isHeading && best+1 < len(lines) { // the message is on the next line
		return []int{best, best + 1}
	}
	found = slices.DeleteFunc(found, func(i int) bool { return i == best || i >= len(lines)-tailLines })
	if len(found) == 0 {
		return []int{best}
	}
	return []int{best, slices.MaxFunc(found, func(a, b int) int { return cmp.Compare(min(scores[a], likely), min(scores[b], likely)) })}
}
