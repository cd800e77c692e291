package lint

import (
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

const useBashHint = "use bash: dlock run [flags] NAME -- bash -c 'SHELL COMMAND'"

// backgroundProblem warns if the shell under the lock sends the job to the background, where its exit code is lost.
func (c *checker) backgroundProblem(j job) Problem {
	const hidesFailure = "sends the command to the background, so a failure counts as a success"
	if j.BashRedirection && c.ShIsDash {
		return Problem{Text: "-c uses dash, where &> " + hidesFailure, Hint: "write >FILE 2>&1 or >>FILE 2>&1, or " + useBashHint}
	}
	text, _ := call{args: j.Command}.shellText() // its end may be known even if the rest isn't
	script, err := parseAs(syntax.LangBash, strings.ReplaceAll(text, unknownText, "_"))
	if j.AllowsBackground || err != nil || !endsInBackground(script.Stmts...) {
		return Problem{}
	}
	return Problem{Text: "the final & in -c " + hidesFailure, Hint: "remove the &, or add --background ignore if the command should keep running without the lock"}
}

func endsInBackground(statements ...*syntax.Stmt) bool {
	if len(statements) == 0 {
		return false
	}
	last := statements[len(statements)-1]
	if last.Background {
		return true
	}
	switch c := last.Cmd.(type) {
	case *syntax.Subshell:
		return endsInBackground(c.Stmts...)
	case *syntax.Block:
		return endsInBackground(c.Stmts...)
	case *syntax.BinaryCmd:
		return endsInBackground(c.Y)
	}
	return false
}
