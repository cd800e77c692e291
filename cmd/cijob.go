package cmd

import (
	"os"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/ui"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/cijob"
	"github.com/dlock/dlock/internal/text"
)

// startedByAction reports whether the GitHub Action has started this process to take the job's lock.
func startedByAction() bool { return os.Getenv("DLOCK_ACTION") != "" }

// followJobToken switches to the variables of the GitHub Action, if that has taken the lock of this token. Call it before
// settings.target. Flags still take precedence.
func followJobToken(u *ui.Printer, token string) {
	l, ok := cijob.ByToken(token)
	if !ok {
		return
	}
	if err := l.UseSettings(); err != nil { // this fails for another user, or in another container
		u.Progress(l.Name, "using this step's settings, because the action's cannot be read: %v", err)
	}
}

// jobToken returns the token for followJobToken. Without a token and without a lock service, the name of the job's lock
// means that lock, and not a local file.
func (o *runOptions) jobToken(s settings) string {
	if o.token.value != "" || o.path != "" || len(o.also)+len(o.alsoShared) > 0 {
		return o.token.value
	}
	l, found := cijob.ByName(o.name)
	if found && s.sameNamespace(l) && s.usesDefaultLocks() {
		return l.Token
	}
	return ""
}

func (s settings) sameNamespace(l cijob.Lock) bool {
	namespace := s.lookup("namespace")
	return namespace.by == notGiven || namespace.value == l.Namespace
}

// jobMember returns the member of the job, if a command with --reentrant names its pool.
func (o *jobOptions) jobMember(s settings) (cijob.Lock, bool) {
	l, found := cijob.ByPool(o.name)
	return l, found && o.reentrant && s.sameNamespace(l)
}

// useJobMember makes a reentrant run that names the pool of its job a step under the job's member. Such a run never takes
// another member, since the earlier steps have worked with this one.
func (o *runOptions) useJobMember(s settings) {
	if l, found := o.jobMember(s); found {
		o.token.value = l.Token
	}
	o.name = jobLockName(o.name, o.token.value)
}

// jobLockName returns name, or the job's member if name is the pool from which the action got this token.
func jobLockName(name, token string) string {
	if l, found := cijob.ByToken(token); found && l.Pool == name {
		return l.Name
	}
	return name
}

// keepsJobLock reports whether this process renews the lock of the action, and must release it in the end.
func keepsJobLock(token string) bool {
	l, _ := cijob.ByToken(token)
	return l.Keeps
}

// noteJobRelease keeps the action from taking a release by its own job for a loss.
func noteJobRelease(u *ui.Printer, token string) {
	if l, ok := cijob.ByToken(token); ok {
		if err := l.NoteRelease(); err != nil {
			u.Warn(l.Name, "released, but the action cannot be told, and will report a loss: %v", err)
		}
	}
}

// explainJobDeadlock completes the error for a lock that the action holds for this job.
func explainJobDeadlock(e *exitError, req backend.Request, h backend.Holder) {
	if !acquire.OnlyJobHolds(h.Token) {
		return
	}
	e.msg = "this job already holds the lock (" + h.Mode.String() + "), through the dlock action"
	if req.Owner.Watched && h.Mode.Covers(req.Mode) {
		e.hint = "parallel workers need another lock name, because with --reentrant they don't exclude each other. " +
			"Otherwise, start the script under the job's lock: dlock run --reentrant -- " + text.ShellQuote(req.Name) + " SCRIPT"
	}
}
