package cmd

import (
	"fmt"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/ui"
	"github.com/dlock/dlock/internal/locks"
	"github.com/dlock/dlock/internal/locks/owner"
)

// ownPID is the remedy for subshells, which all have the $$ of their script.
const ownPID = "their own PID (in bash: pid=$BASHPID, then --pid $pid)"

// selfDeadlock returns the error for a lock that a parent of this process already holds.
func (s settings) selfDeadlock(req backend.Request, h backend.Holder) error {
	e := &exitError{code: exitUsage, lock: req.Name, hint: s.selfDeadlockHint(req, h)}
	switch {
	case h.Member != "":
		e.msg = "you already hold all members of this pool, through dlock acquire --pool"
	case h.Owner.Kind == backend.Detached:
		e.msg = fmt.Sprintf("you already hold this lock (%v): a dlock run --token has started this process", h.Mode)
	default:
		e.msg = fmt.Sprintf("you already hold this lock (%v): pid %d, which started this process, has it", h.Mode, h.Owner.PID)
	}
	explainJobDeadlock(e, req, h)
	return e
}

// selfDeadlockHint names the remedy. Users of --reentrant do not exclude each other, and a parallel worker looks like a nested
// call. So the hint has a remedy for each.
func (s settings) selfDeadlockHint(req backend.Request, h backend.Holder) string {
	const nested = "Only for a nested call, add --reentrant: its users do not exclude each other"
	switch {
	case h.Token == "": // of --path or dlock flock
		return "leave out the inner dlock, or lock another file"
	case req.Detached:
		return "use another lock name"
	case !h.Mode.Covers(req.Mode):
		return fmt.Sprintf("take the outer lock as %v, or use another lock name", req.Mode)
	case h.Owner.Watched && owner.SameProcess(h.Owner, req.Owner):
		return "parallel workers need " + ownPID + ", or " + s.next("run", req.Name) + " -- COMMAND. " + nested
	case h.Owner.Watched: // a sibling may have taken it with $$, and may release it at any time
		return "start each parallel worker with " + s.next("run", req.Name) + " -- COMMAND. No worker may use --pid $$. " +
			"If the script itself holds this lock until they end, they need another lock name. " + nested
	}
	return "parallel workers need a second lock, as in " + s.next("run", req.Name+"-workers") + " -- COMMAND. " + nested
}

// hintWithoutReentrant returns the remedy for a command line that refuses --reentrant, or else "".
func hintWithoutReentrant(plan locks.Plan, attempt *locks.Acquisition) string {
	switch {
	case len(plan.Requests) > 1: // --also
		return "leave this lock out, or use another lock name"
	case attempt.KeepsOnlyMember(): // acquire --pool
		return "use the member that you have. Parallel workers need " + ownPID
	}
	return ""
}

// warnNested warns of a second slot or shared hold of a parent's lock. The command is protected, so --quiet hides this.
func warnNested(u *ui.Printer, req backend.Request, hint string) {
	if u.Quiet {
		return
	}
	what := "slot"
	if req.Mode.Kind == backend.Shared {
		what = "shared hold"
	}
	u.Warn(req.Name, "you already hold this lock, and this takes a second %s. It will fail whenever it would have to wait", what)
	u.FollowUp(hint)
}
