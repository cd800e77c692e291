package lint

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

const moveInsideHint = "move it into the job: dlock run [flags] NAME -c 'SHELL COMMAND'"

// moveOutputHint says how to move a redirection or a pipe into its job. For a pipe it prefers pipefail, since plain -c hides
// the failure of the first command.
func (j job) moveOutputHint() string {
	if j.pipe == nil {
		return moveInsideHint
	}
	command := j.command()
	command.position = j.position
	command.inArgument = false // dlock reads the exit code, even if the shell around it doesn't
	wholePipe := &syntax.File{Stmts: []*syntax.Stmt{{Cmd: j.pipe}}}
	pipefail := !failsWhenHealthy(slices.Concat(command.withInner(), callsOf(wholePipe, anyVariables, j.setting, position{})))
	ownWords := j.words[:max(0, len(j.words)-len(j.Command))] // dlock's flags stay outside
	switch code := writtenText(j.pipe, ownWords); {
	case strings.Contains(code, "'"):
		return scriptHint(code, pipefail)
	case pipefail:
		return "move the whole pipe into the job: dlock run [flags] NAME -- bash -o pipefail -c 'A | B'"
	}
	return "move the whole pipe into the job: dlock run [flags] NAME -c 'A | B'"
}

// scriptHint is for code with single quotes. It can't be pasted between single quotes, and double quotes would change what $ means.
func scriptHint(code string, pipefail bool) string {
	script, shell := "a script", "sh"
	if strings.Contains(code, "%") {
		script += `, with % for each \%`
	}
	if pipefail {
		shell = "bash -o pipefail"
	}
	return "the pipe has single quotes, so move all of it into " + script + ": dlock run [flags] NAME -- " + shell + " SCRIPT"
}

// writtenText joins the literal text and the single quotes of a pipe.
func writtenText(pipe *syntax.BinaryCmd, except []*syntax.Word) string {
	var text strings.Builder
	syntax.Walk(pipe, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.Word:
			return !slices.Contains(except, n)
		case *syntax.SglQuoted:
			text.WriteString("'" + n.Value + "'")
		case *syntax.Lit:
			text.WriteString(n.Value)
		}
		return true
	})
	return text.String()
}

// failsWhenHealthy reports whether pipefail could fail good runs of these calls. A grep -v that a dump passes through doesn't count,
// because it always leaves some lines, and neither does a call in an argument.
func failsWhenHealthy(calls []call) bool {
	inDump := false
	for _, c := range calls {
		if _, isWrapper := c.unwrap(); isWrapper || c.inArgument {
			continue
		}
		if c.stopsEarly() || (c.isGrep() && !(inDump && c.onlyDropsLines())) {
			return true
		}
		inDump = (inDump || c.behindRunner().printsDump()) && c.pipe != nil
	}
	return false
}

var (
	sedQuits = lazyRegexp(`(^|[\d;{/] *)[qQ] *($|[\d;}])`)
	awkExits = lazyRegexp(`\bexit\b`)
)

// stopsEarly reports whether c acts like head, which ends the commands before it with SIGPIPE.
func (c call) stopsEarly() bool {
	switch c.program() {
	case "sed":
		return slices.ContainsFunc(c.args[1:], sedQuits().MatchString)
	case "awk", "gawk", "mawk":
		return slices.ContainsFunc(c.args[1:], awkExits().MatchString)
	}
	return c.program() == "head"
}

const grepPrograms = "grep egrep fgrep zgrep bzgrep xzgrep zstdgrep rg"

// isGrep reports whether c fails if no line matches.
func (c call) isGrep() bool {
	if c.program() == "xargs" {
		return slices.ContainsFunc(c.args, func(arg string) bool { return among(grepPrograms, path.Base(arg)) })
	}
	return among(grepPrograms, c.program())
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
