package lint

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

const (
	dumpPrograms = "pg_dump pg_dumpall mysqldump mariadb-dump mongodump"

	// dumpRunners start a command in a container, on another host or as another user, and pass on its output and exit code.
	dumpRunners = "docker docker-compose podman podman-compose kubectl ssh su"

	// blindReaders pass a dump on, load it or log it, and succeed even if it's incomplete. storesInput knows more of them.
	blindReaders = copyingPrograms + " pbzip2 lbzip2 lzip lzop brotli zip 7z 7za gpg gpg2 age openssl base64 sed tee dd split psql mysql mariadb logger"

	// blindFollowers are the commands after a dump's pipe that certainly don't test the result.
	blindFollowers = "mv cp ln rm touch chmod chown echo logger date hostname exit scp aws"
)

func (c call) isDump() bool {
	return among(dumpPrograms, c.program()) && !slices.Contains(c.args, "--version")
}

// behindRunner returns the dump among the words of one of dumpRunners, or else c itself. It doesn't parse the runner's flags.
func (c call) behindRunner() call {
	text := strings.Join(c.args, " ")
	if !among(dumpRunners, c.program()) || strings.ContainsAny(text, "|;") { // the job's pipefail doesn't reach another shell
		return c
	}
	words := strings.Fields(text)
	if dump := slices.IndexFunc(words, namesDumpProgram); dump >= 0 {
		c.args = words[dump:]
		c.diverted = c.diverted || outputRedirection().MatchString(text)
	}
	return c
}

var outputRedirection = lazyRegexp(`[^2>]>`)

// namesDumpProgram accepts pg_dump and /usr/bin/pg_dump, but not a directory such as /var/backups/pg_dump.
func namesDumpProgram(word string) bool {
	dir, name := path.Split(word)
	return among(dumpPrograms, name) && (dir == "" || strings.HasSuffix(dir, "bin/"))
}

var (
	postgresFileFlag = lazyRegexp(`^(-[a-z]*f|--file)`)
	mysqlFileFlag    = lazyRegexp(`^(-r|-T|--result-file|--tab(=|$))`)
)

// printsDump reports whether c is a dump that writes its data to standard output. Otherwise a pipe only gets its messages.
func (c call) printsDump() bool {
	switch {
	case !c.isDump() || c.diverted:
		return false
	case c.program() == "mongodump":
		return slices.Contains(c.args, "--archive")
	case strings.HasPrefix(c.program(), "pg_"):
		return !slices.ContainsFunc(c.args, postgresFileFlag().MatchString)
	}
	return !slices.ContainsFunc(c.args, mysqlFileFlag().MatchString)
}

// dumpProblem warns if the shell of a periodic job pipes a database dump, whose exit code is then lost.
// In doubt it finds nothing, because a needless warning stops a deployment that uses --strict.
func (j job) dumpProblem() Problem {
	if !j.Periodic || j.mayUsePipefail {
		return Problem{}
	}
	shell := j.command().unwrapped()
	text, _ := shell.shellText()
	script, err := parsePartlyKnown(text)
	if err != nil {
		return Problem{}
	}
	pipes := dumpPipes(script)
	if len(pipes) == 0 || mayTestAfter(pipes[len(pipes)-1], script) {
		return Problem{}
	}
	if calls := callsOf(script, anyVariables, j.setting, position{}); failsWhenHealthy(calls) || slices.ContainsFunc(calls, call.hidesShellCode) {
		return Problem{}
	}
	p := Problem{Text: "the pipe hides the dump's exit code, so a failed dump counts as a success", Hint: j.pipefailHint(shell, text, pipes)}
	last := script.Stmts[len(script.Stmts)-1]
	if slices.ContainsFunc(pipes, func(pipe *syntax.BinaryCmd) bool { return !failsWith(last, pipe) }) {
		p.Hint += ". Also make sure that no later command hides the failure, for example with || exit"
	}
	return p
}

var plainFlags = lazyRegexp(`^-[a-zA-Z]+$`) // anything else may be a secret

// pipefailHint says how to turn on pipefail in a job's shell, without losing its wrappers, flags or quotes.
func (j job) pipefailHint(shell call, code string, pipes []*syntax.BinaryCmd) string {
	dialect, _ := dialectOf(shell.args[0])
	bashUnderstands := dialect == syntax.LangPOSIX || dialect == syntax.LangBash
	hasOnlyCode := len(j.Command) == 3 && shell.args[1] == "-c" // no wrappers, flags or arguments
	hasLongFlag := strings.HasPrefix(shell.args[1], "--")       // bash refuses it after -o, and only an sh that is bash accepts it
	var change string
	switch {
	case bashUnderstands && hasOnlyCode && strings.Contains(code, "'"):
		return scriptHint(code, true)
	case j.HasShellText:
		change = "replace -c with -- bash -o pipefail -c"
	case dialect == syntax.LangPOSIX && !hasLongFlag:
		change = "in this line, replace the job's shell with bash -o pipefail"
	default:
		flag := cmp.Or(plainFlags().FindString(shell.shellFlags().scriptFlag), "-c")
		change = "put -o pipefail just before the " + flag + " of the job's shell"
	}
	if runner := firstRunner(pipes); runner != "" {
		change += fmt.Sprintf(". Make that change to the left of %s, not in the command that %[1]s runs", runner)
	}
	return "use pipefail: " + change
}

// firstRunner returns the first of dumpRunners with which one of these dumpPipes begins, or "".
func firstRunner(pipes []*syntax.BinaryCmd) string {
	for _, pipe := range pipes {
		if first, _ := simpleCall(stagesOf(pipe.X)[0]); among(dumpRunners, first.program()) {
			return first.program()
		}
	}
	return ""
}

var pipefailWords = lazyRegexp(`(?i)pipe_?fail|pipestatus|BASH_ENV`) // in bash's and zsh's spelling

// mayUsePipefail reports whether a line or its job's command may see all exit codes of a pipe, perhaps through a startup file.
func (l line) mayUsePipefail(command []string) bool {
	texts := append([]string{l.rest, l.variables["SHELLOPTS"]}, command...)
	return slices.ContainsFunc(texts, pipefailWords().MatchString) || l.variables["BASH_ENV"] != ""
}

// hidesShellCode reports whether a call may run code in its shell that lint can't see.
func (c call) hidesShellCode() bool {
	return among(". source eval trap", c.program()) || !Known(c.program())
}

// dumpPipes returns the pipes that begin with a dump, and in which nothing would notice its failure.
func dumpPipes(script *syntax.File) (pipes []*syntax.BinaryCmd) {
	syntax.Walk(script, func(node syntax.Node) bool {
		pipe, ok := node.(*syntax.BinaryCmd)
		if !ok || !isPipe(pipe) {
			_, isWord := node.(*syntax.Word) // the command around $(…) or <(…) may test the result
			return !isWord
		}
		stages := slices.Concat(stagesOf(pipe.X), stagesOf(pipe.Y))
		if first, ok := simpleCall(stages[0]); ok && first.behindRunner().isDump() && !slices.ContainsFunc(stages[1:], mayTestInput) {
			pipes = append(pipes, pipe)
		}
		return false
	})
	return pipes
}

func isPipe(c *syntax.BinaryCmd) bool { return c.Op == syntax.Pipe || c.Op == syntax.PipeAll }

func stagesOf(statement *syntax.Stmt) []*syntax.Stmt {
	if pipe, ok := statement.Cmd.(*syntax.BinaryCmd); ok && isPipe(pipe) {
		return append(stagesOf(pipe.X), stagesOf(pipe.Y)...)
	}
	return []*syntax.Stmt{statement}
}

// simpleCall returns the program that a statement starts, behind any wrappers, unless it's a compound command or an assignment.
func simpleCall(statement *syntax.Stmt) (call, bool) {
	command, ok := statement.Cmd.(*syntax.CallExpr)
	if !ok || len(command.Args) == 0 {
		return call{}, false
	}
	return call{args: Variables(anyVariables).arguments(command.Args), variables: anyVariables}.unwrapped(), true
}

func mayTestInput(stage *syntax.Stmt) bool {
	for node := range syntax.Preorder(stage) {
		if _, ok := node.(*syntax.ProcSubst); ok { // as in tee >(verify)
			return true
		}
	}
	if c, ok := simpleCall(stage); ok && (among(blindReaders, c.program()) || c.onlyDropsLines()) {
		return false
	}
	s := search{variables: anyVariables}
	return !s.storesInput(stage)
}

// mayTestAfter reports whether anything after the pipe might look at what it has stored.
func mayTestAfter(pipe *syntax.BinaryCmd, script *syntax.File) bool {
	for node := range syntax.Preorder(script) {
		statement, ok := node.(*syntax.Stmt)
		if !ok || pipe.End().After(statement.Pos()) {
			continue
		}
		switch statement.Cmd.(type) {
		case *syntax.BinaryCmd, *syntax.Block, *syntax.Subshell: // their parts come next
		default:
			if c, ok := simpleCall(statement); !ok || !(among(blindFollowers, c.program()) || c.removesOldFiles()) {
				return true
			}
		}
	}
	return false
}

// removesOldFiles reports whether c is a find that deletes files only for their age.
func (c call) removesOldFiles() bool {
	has := func(words string) bool {
		return slices.ContainsFunc(c.args, func(arg string) bool { return among(words, arg) })
	}
	return c.program() == "find" && has("-mtime -mmin -ctime") && has("-delete rm") && !has("-size -empty")
}

// failsWith reports whether a statement is the pipe, or passes its failure on with && or || exit.
func failsWith(statement *syntax.Stmt, pipe *syntax.BinaryCmd) bool {
	c, ok := statement.Cmd.(*syntax.BinaryCmd)
	switch {
	case ok && c.Op == syntax.AndStmt:
		return failsWith(c.X, pipe) || failsWith(c.Y, pipe)
	case ok && c.Op == syntax.OrStmt:
		return failsWith(c.X, pipe) && onlyCalls("exit", c.Y)
	}
	return c == pipe
}
