package cmd

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/cmd/internal/monitor/alarm"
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

	takesAnyLock bool // as dlock acquire does, so the user may well mean another lock than that of a job
}

// sameness says whether a crontab line has a setting of the shell.
type sameness int

const (
	mayBeSame sameness = iota
	same
	different
)

// placedRun is a call of dlock run in this host's crontabs.
type placedRun struct {
	lint.Start
	job                settings
	service, namespace sameness
}

// namesService reports whether the user has chosen the locks for this very command.
func namesService(flags flagSet) bool {
	return flags != nil && slices.ContainsFunc([]string{"backend", "backend-file", "path"}, flags.Changed)
}

// placedRuns are the runs that a command may mean.
type placedRuns []placedRun

// placedRuns skips what it can't read.
func (a *app) placedRuns(shell shellPlace, limit time.Duration) (runs placedRuns) {
	if namesService(a.settings.flags) {
		return nil
	}
	host := a.crontabs
	host.Timeout = limit
	tables, _ := host.Tables(cronUser())
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for _, s := range newLinter().Starts(host, append(tables, host.OthersTables(cronUser())...)...) {
		s.Run.OtherUser = s.User != cronUser()
		if s.Run.Flags == nil || s.Ignored != "" || (s.Run.OtherUser && shell.takesAnyLock) {
			continue
		}
		r := placedRun{Start: s, job: settings{flags: s.Run.Flags, env: s.Variables(), machineFile: a.settings.machineFile, forOtherShell: true}}
		r.namespace = shell.compareNamespace(r)
		if r.namespace == different && shell.NamespaceSet { // the user has said which jobs are meant
			continue
		}
		r.service = shell.compareService(ctx, r)
		runs = append(runs, r)
	}
	return runs
}

// of returns the runs that take a lock. The user's own come before those of others, and a certain name before a likely one.
func (runs placedRuns) of(name string) placedRuns {
	takes := func(r placedRun) bool { return slices.Contains(locksOf(r.Run), name) }
	for _, matches := range []func(placedRun) bool{
		func(r placedRun) bool { return !r.Run.OtherUser && takes(r) },
		func(r placedRun) bool { return !r.Run.OtherUser && r.HasNameLike(name) },
		func(r placedRun) bool { return takes(r) || r.HasNameLike(name) },
	} {
		if found := slices.DeleteFunc(slices.Clone(runs), func(r placedRun) bool { return !matches(r) }); len(found) > 0 {
			return found
		}
	}
	return nil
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

// compareService only tells directories and kinds of servers apart, since one server has many URLs.
func (shell shellPlace) compareService(ctx context.Context, r placedRun) sameness {
	switch {
	case !shell.limits.Implicit && (shell.takesAnyLock || r.Run.Place == "" || r.job.usesDefaultLocks()): // cron may give it more variables
		return same
	case r.Run.Place == "":
		return mayBeSame
	case r.Run.OtherUser && r.job.usesDefaultLocks():
		return different
	}
	here := watchedPlace{service: shell.Target, machineFile: r.job.machineFile, anyServerOfKind: true}
	if dir, err := file.ParseURL(shell.limits.Address); err == nil {
		here.defaultDir = dir.Dir
	}
	if isHere, err := here.hasURL(ctx, r.Run, r.job); isHere || err != nil {
		return same
	}
	if !shell.limits.Implicit && !r.job.hasReadableURL() {
		return same
	}
	return different
}

// hasReadableURL is false if only the job can tell what its backend file says.
func (s settings) hasReadableURL() bool {
	url, file := s.lookup("backend"), s.lookup("backend-file")
	return file.by <= url.by || (filepath.IsAbs(file.value) && !target.IsStream(file.value))
}

// onlyElsewhere returns one of a lock's runs if all of them use other locks than the shell. A line that first reads a profile
// gets the benefit of the doubt, unless another line shows that the job is on a server.
func onlyElsewhere(runs placedRuns) (elsewhere placedRun, found bool) {
	isOnServer := slices.ContainsFunc(runs, func(r placedRun) bool { return r.service == different })
	for _, r := range runs {
		mayHaveService := r.service == same || (r.service == mayBeSame && !isOnServer)
		if mayHaveService && r.namespace != different {
			return placedRun{}, false
		}
		if r.Run.Place != "" {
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
		if r, found := onlyElsewhere(runs.of(name)); found {
			return &exitError{
				code: exitUsage, lock: name,
				msg:  r.Position + " takes this lock on another lock service or in another namespace, so dlock " + subcommand + " wouldn't affect that job",
				hint: shell.hintFor(r, subcommand),
			}
		}
	}
	return nil
}

// hintFor leads to the locks of a run, and says how to insist on those of the shell.
func (shell shellPlace) hintFor(r placedRun, subcommand string) string {
	command := r.job.suggest(subcommand)
	if r.Run.OtherUser {
		command = "sudo -u " + text.ShellQuote(r.User) + " " + command
	}
	insist := "if you do mean this shell's locks, name their service with --backend or --backend-file"
	if shell.limits.Implicit {
		insist = "if you do mean the default locks, add --backend " + text.ShellQuote(shell.limits.Address)
	}
	return "start with: " + withoutCrontab(command) + ", or " + insist
}

// withoutCrontab rewords a command for a shell that lacks the crontab's variables.
func withoutCrontab(command string) string {
	if before, after, found := strings.Cut(command, alarm.HiddenURL); found {
		return before + "URL" + after + ", with the URL from the crontab"
	}
	return command
}
