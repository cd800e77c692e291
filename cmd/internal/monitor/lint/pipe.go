package lint

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// copyingPrograms write their input to standard output, possibly compressed.
const copyingPrograms = "cat pv gzip pigz bzip2 xz zstd lz4"

// storesInput reports whether a stage of a pipeline is known to store its input even if that is empty.
// In doubt it reports false, because a needless warning stops a deployment that uses --strict.
func (s *search) storesInput(stage *syntax.Stmt) bool {
	if slices.ContainsFunc(stage.Redirs, replacesInput) {
		return false
	}
	switch command := stage.Cmd.(type) {
	case *syntax.CallExpr:
		c := call{args: s.variables.arguments(command.Args), variables: s.variables}
		if len(c.args) == 0 {
			return false
		}
		copiesInput := among(copyingPrograms, c.program()) && !mayReadFile(c.program(), c.args[1:])
		return (copiesInput && slices.ContainsFunc(stage.Redirs, s.savesOutput)) || c.storesInput()
	case *syntax.Subshell:
		return s.listStoresInput(command.Stmts...)
	case *syntax.Block:
		return s.listStoresInput(command.Stmts...)
	case *syntax.BinaryCmd:
		if command.Op == syntax.Pipe {
			return s.storesInput(command.X) || (!mergesErrors(command.X) && s.storesInput(command.Y))
		}
		return command.Op == syntax.AndStmt && s.listStoresInput(command.X, command.Y)
	}
	return false
}

// listStoresInput is storesInput for a list. It only allows commands that prepare the file or put it in place, since any other might test for empty input.
func (s *search) listStoresInput(list ...*syntax.Stmt) bool {
	for len(list) > 1 && onlyCalls("cd mkdir umask", list[0]) {
		list = list[1:]
	}
	for len(list) > 1 && onlyCalls("chmod chown mv", list[len(list)-1]) {
		list = list[:len(list)-1]
	}
	return len(list) == 1 && s.storesInput(list[0])
}

var sshFlags = wrapper{valueFlags: "-B -b -c -D -E -e -F -I -i -J -L -l -m -O -o -P -p -R -S -W -w", operands: 1}

func (c call) storesInput() bool {
	if inner, ok := c.unwrap(); ok {
		return inner.storesInput()
	}
	if c.program() == "ssh" {
		remote, _ := c.after(sshFlags)
		return scriptStoresInput(strings.Join(remote.args, " "))
	}
	if script, _ := c.shellText(); script != "" {
		return scriptStoresInput(script)
	}
	return programStoresInput(c.program(), c.args[1:])
}

func scriptStoresInput(text string) bool {
	if len(text) > longestValue { // each nested ssh parses it again
		return false
	}
	script, err := parsePartlyKnown(text)
	s := search{variables: anyVariables}
	return err == nil && s.listStoresInput(script.Stmts...)
}

func replacesInput(r *syntax.Redirect) bool { return r.Op == syntax.RdrIn || r.Op == syntax.WordHdoc }

func redirectsOutput(r *syntax.Redirect) bool {
	return (r.N == nil || r.N.Value == "1") && among("> >| >> &> &>>", r.Op.String())
}

func (s *search) savesOutput(r *syntax.Redirect) bool {
	return redirectsOutput(r) && s.overwritesFile(r) && namesFile(s.variables.expand(r.Word.Parts, false))
}

// mergesErrors reports whether a command, or the end of a pipeline, has 2>&1. Its output is then a log rather than data.
func mergesErrors(statement *syntax.Stmt) bool {
	if c, ok := statement.Cmd.(*syntax.BinaryCmd); ok && c.Op == syntax.Pipe {
		return mergesErrors(c.Y)
	}
	return slices.ContainsFunc(statement.Redirs, func(r *syntax.Redirect) bool { return r.Op == syntax.DplOut && r.Word.Lit() == "1" })
}
