package lint

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// How a job runs a pipe, for the end of a hint. A pipe with single quotes can't be pasted between single quotes, and double quotes
// would change what $ means, so it needs a script.
const (
	runPlain          = "dlock run [flags] NAME -c 'SHELL COMMAND'"
	runPipefail       = "dlock run [flags] NAME -- bash -o pipefail -c 'A | B'"
	runScript         = "dlock run [flags] NAME -- sh SCRIPT"
	runPipefailScript = "dlock run [flags] NAME -- bash -o pipefail SCRIPT"

	moveInsideHint = "move it into the job: " + runPlain
	moveIntoScript = "the pipe has single quotes, so move all of it into a script: "
)

// moveOutputHint says how to move a redirection or a pipe into its job. For a pipe it prefers pipefail, since plain -c hides
// the failure of the first command.
func (j job) moveOutputHint() string {
	if j.pipe == nil {
		return moveInsideHint
	}
	stages := &syntax.File{Stmts: []*syntax.Stmt{j.pipe.X, j.pipe.Y}}
	calls := slices.Concat(j.command().withInner(), callsOf(stages, anyVariables, j.setting, position{}))
	ownWords := j.words[:max(0, len(j.words)-len(j.Command))] // dlock's flags stay outside
	switch quoted, pipefail := hasSingleQuote(j.pipe, ownWords), !failsWhenHealthy(calls); {
	case quoted && pipefail:
		return moveIntoScript + runPipefailScript
	case quoted:
		return moveIntoScript + runScript
	case pipefail:
		return "move the whole pipe into the job: " + runPipefail
	}
	return "move the whole pipe into the job: " + runPlain
}

func hasSingleQuote(code syntax.Node, except []*syntax.Word) (found bool) {
	syntax.Walk(code, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.Word:
			return !slices.Contains(except, n)
		case *syntax.SglQuoted:
			found = true
		case *syntax.Lit:
			found = found || strings.Contains(n.Value, "'")
		}
		return true
	})
	return found
}

const grepPrograms = "grep egrep fgrep zgrep"

// failsWhenHealthy reports whether pipefail could fail good runs of these calls: head ends the commands before it with SIGPIPE,
// and grep fails if it prints nothing. But grep -v always leaves some lines of a dump.
func failsWhenHealthy(calls []call) bool {
	hasDump := slices.ContainsFunc(calls, call.isDump)
	return slices.ContainsFunc(calls, func(c call) bool {
		if c.program() == "xargs" {
			return slices.ContainsFunc(c.args, func(arg string) bool { return among(grepPrograms, arg) })
		}
		return among("head "+grepPrograms, c.program()) && !(hasDump && c.onlyDropsLines())
	})
}

// onlyDropsLines reports whether c is grep -v, without a flag that makes it stop early or print something else.
func (c call) onlyDropsLines() bool {
	inverts := false
	for _, arg := range c.args[1:] {
		switch name, _, _ := strings.Cut(arg, "="); {
		case name == "--invert-match":
			inverts = true
		case among("--quiet --silent --max-count --count", name):
			return false
		case strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "--"):
			letters, _, _ := strings.Cut(arg, "e") // a pattern may follow
			if strings.ContainsAny(letters, "qmclL") {
				return false
			}
			inverts = inverts || strings.Contains(letters, "v")
		}
	}
	return inverts && among(grepPrograms, c.program())
}
