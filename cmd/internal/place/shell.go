package place

import (
	"context"
	"maps"
	"slices"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/cmd/internal/monitor/lint"
	"github.com/dlock/dlock/engine/target"
)

// Shell is where a command that a person has typed takes its locks. It often lacks the lock service or the namespace that a
// crontab sets, and would then succeed on locks that no job uses.
type Shell struct {
	target.Target
	Limits backend.Limits

	TakesAnyLock bool           // as dlock acquire does, so the user may well mean another lock than that of a job
	MovesTo      *target.Target // with dlock copy: a line that already names this destination contradicts no source
}

// sameness says whether a crontab line has a setting of the shell.
type sameness int

const (
	mayBeSame sameness = iota
	same
	different
)

// run is a call of dlock run in this host's crontabs.
type run struct {
	lint.Start
	service, namespace sameness
	hasOtherURL        bool // for the same kind of server. See TellServersApart
}

// Runs are the runs that a command may mean.
type Runs struct {
	byLock  map[string][]*run
	unnamed []*run // only the shell knows their whole name
}

// Runs compares each start with the shell.
func (shell Shell) Runs(ctx context.Context, starts lint.Starts, choose Chooser) Runs {
	runs := Runs{byLock: map[string][]*run{}}
	for _, s := range starts {
		if s.Run.Flags == nil || s.Ignored != "" || (s.Run.OtherUser && shell.TakesAnyLock) {
			continue
		}
		choice := choose(s.Run.Flags, s.Variables())
		r := &run{Start: s, namespace: shell.compareNamespace(choice.Namespace)}
		if r.namespace == different && shell.NamespaceSet { // the user has said which jobs are meant
			continue
		}
		r.service, r.hasOtherURL = shell.compareService(ctx, s.Run, choice)
		if r.service == different && shell.MovesTo != nil && (Service{Target: *shell.MovesTo}).Compare(ctx, choice, s.Run.OtherUser) == Same {
			r.service = same
		}
		for _, name := range s.Run.Locks() {
			runs.byLock[name] = append(runs.byLock[name], r)
		}
		if !lint.Known(s.Run.WrittenName) {
			runs.unnamed = append(runs.unnamed, r)
		}
	}
	return runs
}

func (shell Shell) compareNamespace(namespace string) sameness {
	isDefault := func(namespace string) bool { return namespace == "" || namespace == "dlock" }
	switch {
	case !lint.Known(namespace):
		return mayBeSame
	case namespace == shell.Namespace, !shell.Limits.Implicit && isDefault(namespace) && isDefault(shell.Namespace):
		return same
	}
	return different
}

// compareService gives a line the benefit of every doubt, unless the shell has the default locks, which is the usual mistake.
func (shell Shell) compareService(ctx context.Context, line lint.Run, choice Choice) (_ sameness, hasOtherURL bool) {
	hasChosen := !shell.Limits.Implicit
	switch {
	case hasChosen && (shell.TakesAnyLock || line.Place == "" || choice.Source == Defaults): // cron may give it more variables
		return same, false
	case line.Place == "":
		return mayBeSame, false
	case line.OtherUser && choice.Source == Defaults:
		return different, false
	}
	here := Service{Target: shell.Target}
	if dir, err := file.ParseURL(shell.Limits.Address); err == nil {
		here.Dir = dir.Dir
	}
	match := here.Compare(ctx, choice, line.OtherUser)
	if match == Different || (match == Hidden && !hasChosen) {
		return different, false
	}
	return same, match == SameKind
}

// Names returns the names of the runs' locks, as far as they're known.
func (runs Runs) Names() []string { return slices.Collect(maps.Keys(runs.byLock)) }

// of returns the runs that take a lock. The user's own come before those of others, and a certain name before a likely one.
func (runs Runs) of(name string) []*run {
	own := func(all []*run) []*run {
		return slices.DeleteFunc(slices.Clone(all), func(r *run) bool { return r.Run.OtherUser })
	}
	if certain := own(runs.byLock[name]); len(certain) > 0 {
		return certain
	}
	var likely []*run
	for _, r := range runs.unnamed {
		if r.HasNameLike(name) {
			likely = append(likely, r)
		}
	}
	if found := own(likely); len(found) > 0 {
		return found
	}
	return slices.Concat(runs.byLock[name], likely)
}

// Elsewhere returns one of a lock's lines if all of them use other locks than the shell. A line that first reads a profile
// gets the benefit of the doubt, unless another line shows that the job is on a server.
func (runs Runs) Elsewhere(name string) (line lint.Start, found bool) {
	ofName := runs.of(name)
	isOnServer := slices.ContainsFunc(ofName, func(r *run) bool { return r.service == different })
	for _, r := range ofName {
		mayHaveService := r.service == same || (r.service == mayBeSame && !isOnServer)
		if mayHaveService && r.namespace != different {
			return lint.Start{}, false
		}
		if r.Run.Place != "" {
			line = r.Start
			found = true
		}
	}
	return line, found
}
