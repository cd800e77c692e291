package cmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/runner"
)

// shellWords are built into shells, so PATH has no such program.
const shellWords = "cd source . export unset set eval exec exit alias umask ulimit command type read if for while until case ! ( {"

// notFound turns "command not found" into advice for frequent mistakes: a missing lock name or --backend, flags
// after the name, and a shell command without -c.
func (o *runOptions) notFound(err error) error {
	const (
		form     = "usage: dlock run [flags] NAME -- COMMAND"
		useShell = "to run a shell command, use -c: dlock run NAME -c 'SHELL COMMAND'"
	)
	start, ok := errors.AsType[*runner.StartError](err)
	if !ok {
		return err
	}
	e, command := &exitError{code: start.Code, msg: err.Error(), hint: startHint(start)}, o.command[0]
	variable, _, assigns := strings.Cut(command, "=")
	switch nameIsProgram := !o.named && isProgram(o.name); {
	case !o.named && services.Find(o.name) != nil:
		e.lock = schemeOnly(o.name)
		e.msg, e.hint = "command not found, since this URL was taken as the lock name", backendHint
	case command == "":
		e.msg = `"": command not found`
	case command == "-c":
		e.hint = "leave out the -- before -c: dlock run NAME -c 'SHELL COMMAND'"
	case hasTypographicDash(command) || hasTypographicDash(o.name):
		e.hint = dashHint
	case nameIsProgram && strings.Contains(o.name, "/"):
		e.hint = "the lock name comes first: dlock run NAME -- " + text.ShellQuote(o.name) + " [ARG…]"
	case strings.HasPrefix(command, "-"):
		e.hint = fmt.Sprintf("write the flags of dlock before the lock name %q; %s", o.name, form)
		if nameIsProgram {
			e.hint = fmt.Sprintf("write the flags of dlock before the lock name %q, or is the name missing? %s", o.name, form)
		}
	case assigns && !strings.ContainsAny(variable, "/ \t\n"):
		e.msg, e.hint = fmt.Sprintf("%q: command not found", variable+"=…"), useShell // the value may be a password
	case strings.ContainsAny(command, " \t\n") && e.hint == "":
		e.msg, e.hint = fmt.Sprintf("%q: command not found", strings.Fields(command + " …")[0]+" …"), useShell // and so may the rest
	case slices.Contains(strings.Fields(shellWords), command):
		e.hint = useShell
	case e.hint != "":
	case nameIsProgram:
		e.hint = fmt.Sprintf("%q was taken as the lock name; is that missing? %s", o.name, form)
	case !o.named && slices.Index(o.command, "--") == 1:
		e.hint = fmt.Sprintf("only one word may stand between the flags and the --, and %q was taken as the lock name; %s", o.name, form)
	case o.named && start.Code == 127 && !strings.Contains(command, "/"):
		e.hint = "write the full path, since no directory in PATH contains this program"
	}
	return e
}

// startHint returns the remedy for a file that exists, but did not start as a command.
func startHint(start *runner.StartError) string {
	path, inPath := start.Name, !strings.Contains(start.Name, "/")
	if found, err := runner.Find(path); err == nil {
		path, inPath = found, false
	}
	switch info, err := os.Stat(path); {
	case err != nil || !info.Mode().IsRegular():
	case inPath:
		return "PATH does not include the current directory, so write: " + text.ShellQuote("./"+path)
	case info.Mode()&0o111 == 0:
		return "make it executable: chmod +x " + text.ShellQuote(path)
	case hasWindowsLineEnds(path):
		return `the file has Windows line endings. Remove them: perl -pi -e 's/\r$//' ` + text.ShellQuote(path)
	}
	return ""
}

// hasWindowsLineEnds reports whether a script's line with "#!" ends with a carriage return.
func hasWindowsLineEnds(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, 256))
	line, _, _ := bytes.Cut(head, []byte("\n"))
	return bytes.HasPrefix(line, []byte("#!")) && bytes.HasSuffix(line, []byte("\r"))
}
