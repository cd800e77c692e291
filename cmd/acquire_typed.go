package cmd

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/cmd/internal/mistakes"
	"github.com/dlock/dlock/cmd/internal/monitor/lint"
	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/internal/text"
)

// pauseCheckLimit is how long a person waits for a crontab, or for the backend files that it names.
const pauseCheckLimit = 2 * time.Second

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

// namesService reports whether the user has chosen the locks for this very command.
func namesService(flags flagSet) bool {
	return slices.ContainsFunc([]string{"backend", "backend-file", "path"}, flags.Changed)
}

// refuseFalsePause keeps a shell that lacks the crontab's lock service or namespace from taking a lock that the job wouldn't
// notice. It skips what it can't read.
func (a *app) refuseFalsePause(name string, shell backend.Limits, limit time.Duration) error {
	host := a.crontabs
	host.AllUsers, host.Timeout = false, limit
	tables, _ := host.Tables(cronUser())
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	defaults, _ := file.ParseURL(shell.Address) // it is only used for the default locks, whose URL dlock has made
	var advice string
	var mayPause bool
	linter := newLinter()
	linter.ParseRun = func(args []string, v lint.Variables) (lint.Run, bool) {
		run, isRun := parseCronRun(args, v)
		if run.Place != "" && takesLock(run, name) {
			job := settings{flags: run.Flags, env: v, machineFile: a.settings.machineFile, forOtherShell: true}
			advice = job.suggest("acquire")
			if shell.Implicit {
				same, err := watchedPlace{machineFile: job.machineFile, defaultDir: defaults.Dir}.hasService(ctx, run, v)
				mayPause = mayPause || same || err != nil
			} else { // one server has many URLs, so only a namespace that is no service's default tells
				mayPause = mayPause || slices.Contains([]string{"", "dlock"}, job.lookup("namespace").value)
			}
		}
		return run, isRun
	}
	linter.Check(tables...)
	if advice == "" || mayPause {
		return nil
	}
	where := "in a namespace, so a lock without it"
	otherwise := "the lock outside the namespace, name your lock service with --backend or --backend-file instead"
	if shell.Implicit {
		where = "on another lock service or in a namespace, so a default lock"
		otherwise = "the default lock, add --backend " + text.ShellQuote(shell.Address)
	}
	return &exitError{
		code: exitUsage, lock: name,
		msg:  "your crontab takes this lock " + where + " would not pause that job",
		hint: "start with: " + advice + ", and release it with the same flags. If you do want " + otherwise,
	}
}

func takesLock(run lint.Run, name string) bool {
	also, _ := run.Flags.GetStringArray("also")
	shared, _ := run.Flags.GetStringArray("also-shared")
	return run.Name == name || slices.Contains(slices.Concat(also, shared), name)
}
