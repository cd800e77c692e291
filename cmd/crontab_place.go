package cmd

import (
	"context"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/cmd/internal/monitor/lint"
	"github.com/dlock/dlock/engine/target"
	"github.com/dlock/dlock/internal/text"
)

// A shell often lacks the lock service or the namespace that a crontab sets. A command would then succeed on locks that no job
// uses, so those that act on jobs first compare the two.

// placeCheckLimit is how long a person waits for a crontab, or for the backend files that it names.
const placeCheckLimit = 2 * time.Second

// shellPlace is where this process takes its locks.
type shellPlace struct {
	target.Target
	limits backend.Limits
}

// sameness says whether a crontab line has a setting of the shell.
type sameness int

const (
	mayBeSame sameness = iota
	same
	different
)

// placedRun is a call of dlock run in the user's crontabs.
type placedRun struct {
	lint.Run
	job                settings
	service, namespace sameness
}

// namesService reports whether the user has chosen the locks for this very command.
func namesService(flags flagSet) bool {
	return flags != nil && slices.ContainsFunc([]string{"backend", "backend-file", "path"}, flags.Changed)
}

// placedRuns returns the runs that a command may mean, by the names of their locks. It skips what it can't read.
func (a *app) placedRuns(shell shellPlace, limit time.Duration) map[string][]placedRun {
	if namesService(a.settings.flags) {
		return nil
	}
	host := a.crontabs
	host.AllUsers = false
	host.Timeout = limit
	tables, _ := host.Tables(cronUser())
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	runs := map[string][]placedRun{}
	linter := newLinter()
	linter.ParseRun = func(args []string, v lint.Variables) (lint.Run, bool) {
		run, isRun := parseCronRun(args, v)
		if run.Flags == nil {
			return run, isRun
		}
		r := placedRun{Run: run, job: settings{flags: run.Flags, env: v, machineFile: a.settings.machineFile, forOtherShell: true}}
		r.namespace = shell.compareNamespace(r)
		if r.namespace == different && shell.NamespaceSet { // the user has said which jobs are meant
			return run, isRun
		}
		r.service = shell.compareService(ctx, r)
		for _, name := range locksOf(run) {
			runs[name] = append(runs[name], r)
		}
		return run, isRun
	}
	linter.Check(tables...)
	return runs
}

func locksOf(run lint.Run) []string {
	also, _ := run.Flags.GetStringArray("also")
	shared, _ := run.Flags.GetStringArray("also-shared")
	return slices.Concat([]string{run.Name}, also, shared)
}

func (shell shellPlace) compareNamespace(r placedRun) sameness {
	namespace := r.job.lookup("namespace").value
	isDefault := func(namespace string) bool { return namespace == "" || namespace == "dlock" }
	switch {
	case !lint.Known(namespace):
		return mayBeSame
	case namespace == shell.Namespace, !shell.limits.Implicit && isDefault(namespace) && isDefault(shell.Namespace):
		return same
	}
	return different
}

// compareService only tells the default locks from all others, since one server has many URLs.
func (shell shellPlace) compareService(ctx context.Context, r placedRun) sameness {
	if !shell.limits.Implicit {
		return same
	}
	if r.Place == "" {
		return mayBeSame
	}
	defaults, _ := file.ParseURL(shell.limits.Address) // dlock has made this URL
	if isDefault, err := (watchedPlace{machineFile: r.job.machineFile, defaultDir: defaults.Dir}).hasURL(ctx, r.Run, r.job); isDefault || err != nil {
		return same
	}
	return different
}

// onlyElsewhere returns one of a lock's runs if all of them use other locks than the shell. A line that first reads a profile
// gets the benefit of the doubt, unless another line shows that the job is on a server.
func onlyElsewhere(runs []placedRun) (elsewhere placedRun, found bool) {
	isOnServer := slices.ContainsFunc(runs, func(r placedRun) bool { return r.service == different })
	for _, r := range runs {
		mayHaveService := r.service == same || (r.service == mayBeSame && !isOnServer)
		if mayHaveService && r.namespace != different {
			return placedRun{}, false
		}
		if r.Place != "" {
			elsewhere = r
			found = true
		}
	}
	return elsewhere, found
}

// refuseWrongPlace keeps a subcommand from acting on a lock that the crontab's job wouldn't notice.
func (a *app) refuseWrongPlace(subcommand string, shell shellPlace, limit time.Duration, names ...string) error {
	runs := a.placedRuns(shell, limit)
	for _, name := range names {
		if r, found := onlyElsewhere(runs[name]); found {
			return &exitError{
				code: exitUsage, lock: name,
				msg:  "your crontab takes this lock on another lock service or in another namespace, so dlock " + subcommand + " wouldn't affect that job",
				hint: "start with: " + r.job.suggest(subcommand) + ". " + shell.howToInsist(),
			}
		}
	}
	return nil
}

func (shell shellPlace) howToInsist() string {
	if shell.limits.Implicit {
		return "If you do mean the default locks, add --backend " + text.ShellQuote(shell.limits.Address)
	}
	return "If you do mean the locks outside that namespace, name your lock service with --backend or --backend-file instead"
}
