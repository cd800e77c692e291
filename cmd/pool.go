package cmd

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine"
)

const (
	// mostMembers is the size of the largest pool. While no member is free, a run with a slot asks for each once a second.
	mostMembers = 256
	// mostLocks is the number of locks in one run. Each costs its own renewals.
	mostLocks = 1000
)

// members is the value of --pool.
type members []string

// Set adds the names in a list with commas.
func (m *members) Set(list string) error {
	for name := range strings.SplitSeq(list, ",") {
		*m = append(*m, strings.TrimSpace(name))
	}
	return nil
}

func (m *members) String() string { return strings.Join(*m, ",") }

// Type is part of pflag.Value.
func (*members) Type() string { return "list" }

var (
	poolConflicts = []conflict{
		{"pool", "slots shared exclusive e", "a pool has one slot for each member"},
		{"pool", "cron once-per replace supersede", "that flag needs an exclusive lock"},
	}
	acquirePoolConflicts = []conflict{
		{"pool", "token-file", "the file has no room for the member; save the output with >FILE, and free the member with: dlock release \"$(cat FILE)\""},
		{"pool", "reentrant", "pass the member and its token to the inner script instead"},
	}
)

// usePool makes a pool a lock with one slot for each member.
func (o *jobOptions) usePool() error {
	switch {
	case len(o.pool) == 0:
		return nil
	case slices.Contains(o.pool, ""):
		return &exitError{code: exitUsage, msg: "--pool has an empty member", hint: "separate the members with commas: --pool gpu0,gpu1,gpu2"}
	case len(o.pool) > mostMembers:
		return usageError("--pool may have at most %d members, not %d", mostMembers, len(o.pool))
	}
	o.slots = count(len(o.pool))
	return nil
}

// parsePool checks the --pool of dlock acquire. Scripts may pass its output on without quotes, as in "dlock release $lease".
func (o *acquireOptions) parsePool(flags flagSet) error {
	names := append([]string{o.name}, o.pool...)
	if err := cmp.Or(checkConflicts(flags, poolConflicts, acquirePoolConflicts), o.usePool(), checkDistinctNames(names)); err != nil {
		return err
	}
	for _, member := range o.pool {
		if strings.ContainsAny(member, " *?[") || strings.HasPrefix(member, "-") {
			return &exitError{
				code: exitUsage, lock: o.name,
				msg:  fmt.Sprintf("--pool: the member %q has a space, a wildcard or a leading dash, which would break dlock release $lease", member),
				hint: "use plain names, separated by commas: --pool rig1,rig2,rig3",
			}
		}
	}
	return nil
}

func (o *jobOptions) checkPoolWorks(limits backend.Limits) error {
	if len(o.pool) > 0 && !slices.Contains(limits.Modes, backend.Slots) {
		return usageError("--pool does not work with the lock service %s://, which has no --slots", limits.Kind)
	}
	return nil
}

// checkLocks refuses the further locks of a run if the service cannot hold them.
func (o *runOptions) checkLocks(limits backend.Limits) error {
	n := 1 + len(o.also) + len(o.alsoShared) + min(len(o.pool), 1)
	switch {
	case len(o.alsoShared) > 0 && !slices.Contains(limits.Modes, backend.Shared):
		return usageError("--also-shared does not work with the lock service %s://; use --also", limits.Kind)
	case n > mostLocks:
		return &exitError{
			code: exitUsage, lock: o.name, msg: fmt.Sprintf("a run may take at most %d locks on this lock service, not %d", mostLocks, n),
			hint: "add --also-shared NAME to the jobs that use these locks, then have this run take only NAME",
		}
	}
	return nil
}

// checkInheritedMember refuses to reuse the lock of an outer run that has no member of this pool.
func (o *runOptions) checkInheritedMember(outer engine.Lock) error {
	member := os.Getenv("DLOCK_SLOT")
	if outer.Member {
		member = outer.Name
	}
	if len(o.pool) > 0 && !slices.Contains(o.pool, member) {
		return usageError("--reentrant: the outer run holds this lock, but no member of this --pool")
	}
	return nil
}

// inspectBusy returns the command that shows why a lock is busy. A pool may look free while others hold its members, so the
// command also names the first of those.
func (s settings) inspectBusy(lock string, busy *backend.BusyError) string {
	const mostShown = 8
	names := []string{lock}
	for _, h := range busy.Holders {
		if h.Member != "" && len(names) <= mostShown && !slices.Contains(names, h.Member) {
			names = append(names, h.Member)
		}
	}
	if len(names) == 1 {
		return s.inspectCommand(lock)
	}
	return s.suggest("inspect", names...)
}
