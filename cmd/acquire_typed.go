package cmd

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/dlock/dlock/cmd/internal/mistakes"
	"github.com/dlock/dlock/internal/proc"
)

// wasTyped reports whether an interactive shell has started this command, directly or through sudo.
func (a *app) wasTyped() bool {
	if !a.ui.Terminal {
		return false
	}
	ancestors := proc.Ancestors(os.Getpid())
	i := slices.IndexFunc(ancestors, func(pid int) bool { return !slices.Contains([]string{"sudo", "doas"}, proc.ShortName(pid)) })
	if i < 0 {
		return false
	}
	parent, err := proc.Get(ancestors[i])
	if err != nil {
		return false
	}
	shell, found := mistakes.InteractiveShell(parent)
	return found && (i > 0 || !replacedScript(shell))
}

// replacedScript reports whether the shell has started a script, which then ended with "exec dlock". Only bash and zsh tell, in $_.
func replacedScript(shell string) bool {
	return (shell == "bash" || shell == "zsh") && filepath.Base(os.Getenv("_")) != filepath.Base(os.Args[0])
}
