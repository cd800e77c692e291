package owner

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/dlock/dlock/internal/proc"
)

var (
	shells           = []string{"sh", "ash", "dash", "bash", "zsh", "ksh", "mksh", "fish", "csh", "tcsh"}
	optionsWithValue = []string{"--rcfile", "--init-file", "-o", "-O", "+o", "+O"}
)

// InteractiveShell returns the name of the shell that p runs, if a person types its commands.
func InteractiveShell(p proc.Process) (name string, found bool) {
	args := proc.Arguments(p.PID)
	if len(args) == 0 || p.Forked() {
		return "", false
	}
	name = filepath.Base(strings.TrimPrefix(args[0], "-")) // a login shell has this prefix
	if !slices.Contains(shells, name) || hasOperand(args[1:]) {
		return "", false
	}
	controlsJobs := p.PGID == p.PID && p.Ignores(syscall.SIGTTOU) // a shell that reads a script from a pipe does not
	return name, controlsJobs || slices.Contains(args, "-i")
}

// hasOperand reports whether the arguments of a shell contain a script, or the command of -c.
func hasOperand(args []string) bool {
	for i, arg := range args {
		isValue := i > 0 && slices.Contains(optionsWithValue, args[i-1])
		if !isValue && strings.IndexAny(arg, "-+") != 0 {
			return true
		}
	}
	return false
}
