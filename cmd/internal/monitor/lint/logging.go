package lint

import (
	"slices"

	"mvdan.cc/sh/v3/syntax"
)

// loggingPrograms succeed whatever the job has done.
const loggingPrograms = "echo printf date tee logger ts systemd-cat"

// loggingProblem warns if a periodic job has the exit code of a command that only writes its log. In doubt it finds nothing.
func (j job) loggingProblem() Problem {
	shell := j.command().unwrapped()
	text, _ := shell.shellText()
	script, err := parsePartlyKnown(text)
	if !j.Periodic || err != nil {
		return Problem{}
	}
	calls := callsOf(script, anyVariables, j.setting, position{})
	if slices.ContainsFunc(calls, call.hidesShellCode) {
		return Problem{}
	}
	mayEndEarly := shell.shellFlags().exitsOnError || slices.ContainsFunc(calls, func(c call) bool { return among("set exit", c.program()) })
	deciders := deciding(script.Stmts)
	passesFailureOn := func(d decider) bool { return !endsInLog(d.statement) && doesWork(d.statement) }
	if slices.ContainsFunc(deciders, passesFailureOn) { // the rest may only log a size or some context
		return Problem{}
	}
	for _, last := range deciders {
		pipe, _ := last.statement.Cmd.(*syntax.BinaryCmd)
		switch {
		case !endsInLog(last.statement):
		case mayEndEarly && worksBefore(last.statement, script):
		case onlyLogs(last.statement) && last.followsWork && !mayEndEarly:
			return Problem{
				Text: "the job's last command only writes a log, and hides the exit code before it, so a failure counts as a success",
				Hint: "join the commands with && instead of ;",
			}
		case !onlyLogs(last.statement) && !j.mayUsePipefail && !failsWhenHealthy(calls):
			return Problem{
				Text: "the pipe to the log hides the job's exit code, so a failure counts as a success",
				Hint: j.pipefailHint(shell, text, []*syntax.BinaryCmd{pipe}),
			}
		}
	}
	return Problem{}
}

// decider is a command or a pipe on which the exit code of a script depends.
type decider struct {
	statement   *syntax.Stmt
	followsWork bool // the exit code of real work is dropped just before it
}

// deciding returns the last statement of a list, or the parts of it that && or brackets join.
func deciding(list []*syntax.Stmt) []decider {
	if len(list) == 0 {
		return nil
	}
	switch c := list[len(list)-1].Cmd.(type) {
	case *syntax.Subshell:
		return deciding(c.Stmts)
	case *syntax.Block:
		return deciding(c.Stmts)
	case *syntax.BinaryCmd:
		if c.Op == syntax.AndStmt {
			return append(deciding([]*syntax.Stmt{c.X}), deciding([]*syntax.Stmt{c.Y})...)
		}
	}
	s := search{variables: anyVariables}
	isWork := func(statement *syntax.Stmt) bool { return !onlyLogs(statement) && !s.isHarmless(statement) }
	return []decider{{list[len(list)-1], slices.ContainsFunc(list[:len(list)-1], isWork)}}
}

// onlyLogs reports whether each stage of a statement is one of loggingPrograms.
func onlyLogs(statement *syntax.Stmt) bool {
	return !slices.ContainsFunc(stagesOf(statement), func(stage *syntax.Stmt) bool {
		c, ok := simpleCall(stage)
		return !ok || !among(loggingPrograms, c.program())
	})
}

// endsInLog reports whether a statement has the exit code of one of loggingPrograms.
func endsInLog(statement *syntax.Stmt) bool {
	stages := stagesOf(statement)
	return onlyLogs(stages[len(stages)-1])
}

// preparingPrograms are hardly ever the point of a job.
const preparingPrograms = quickCommands + " " + loggingPrograms + " set exit test [ sleep"

// doesWork reports whether a statement, or one inside it, starts any other program.
func doesWork(statement *syntax.Stmt) bool { return worksUntil(statement.End(), statement) }

// worksBefore reports whether a script may have done its work before it gets to a statement.
func worksBefore(statement *syntax.Stmt, script *syntax.File) bool {
	return worksUntil(statement.Pos(), script)
}

func worksUntil(end syntax.Pos, code syntax.Node) bool {
	for node := range syntax.Preorder(code) {
		if statement, ok := node.(*syntax.Stmt); ok && end.After(statement.Pos()) {
			if c, ok := simpleCall(statement); ok && !among(preparingPrograms, c.program()) {
				return true
			}
		}
	}
	return false
}
