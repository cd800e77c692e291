// Package owner describes the processes that hold locks or wait for them. It asks the kernel about them,
// since a variable can outlive a lock.
package owner

import (
	"cmp"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"os/user"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// maxText bounds the stored texts, in bytes.
const maxText = 300

// Self describes this process to other users of a lock.
func Self(kind backend.OwnerKind, command []string, reason string) backend.Owner {
	o := thisProcess()
	o.Host, _ = os.Hostname()
	o.Kind = kind
	o.User = strconv.Itoa(os.Getuid())
	o.Command = cut(proc.Program(command))
	o.Reason = cut(cmp.Or(reason, jobURL(os.Getenv)))
	if u, err := user.LookupId(o.User); err == nil {
		o.User = u.Username
	}
	return o
}

// thisProcess returns the facts that never change. Reading them for each lock would cost package lock a tenth of its CPU time.
var thisProcess = sync.OnceValue(func() backend.Owner {
	o := backend.Owner{BootID: boottime.BootID(), PIDNS: proc.Namespace(), PID: os.Getpid()}
	if self, err := proc.Get(o.PID); err == nil {
		o.Start = self.Start
	}
	return o
})

// Of describes a process for which this one takes a lock.
func Of(p proc.Process, reason string) backend.Owner {
	o := Self(backend.Run, nil, reason)
	o.PID, o.Start, o.Command, o.Watched = p.PID, p.Start, cut(proc.Name(p.PID)), true
	return o
}

// cut shortens a text to maxText bytes.
func cut(s string) string {
	if len(s) <= maxText {
		return s
	}
	return strings.ToValidUTF8(s[:maxText], "") + "…"
}

// jobURL returns the page of the CI job that this process belongs to.
func jobURL(env func(string) string) string {
	if server, repo, run := env("GITHUB_SERVER_URL"), env("GITHUB_REPOSITORY"), env("GITHUB_RUN_ID"); server != "" && repo != "" && run != "" {
		return server + "/" + repo + "/actions/runs/" + run
	}
	for _, name := range []string{"CI_JOB_URL", "BUILD_URL"} {
		if u, err := url.Parse(env(name)); err == nil && u.Host != "" {
			return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String() // the rest may hold a secret
		}
	}
	return ""
}

// SameProcess reports whether a and b describe the same process. The kernel reuses process IDs.
func SameProcess(a, b backend.Owner) bool {
	return a.BootID == b.BootID && a.PIDNS == b.PIDNS && a.PID == b.PID && a.Start == b.Start
}

// SameRun is SameProcess for owners that may be on different hosts.
func SameRun(a, b backend.Owner) bool { return a.Host == b.Host && SameProcess(a, b) }

// Parent finds a dlock run that started this process, directly or indirectly, among the holders. Waiting for
// it would never end. A script that has become this process through exec counts too.
func Parent(holders []backend.Holder) (backend.Holder, bool) {
	if h, found := holderAmong(holders, []int{os.Getpid()}); found && h.Owner.Watched {
		return h, true
	}
	return holderAmong(holders, proc.Ancestors(os.Getpid()))
}

// Descends reports whether the process of a run has started that of o, directly or indirectly. Only their own host knows.
func Descends(o, run backend.Owner) (descends, isKnown bool) {
	if !isHere(o) || !isHere(run) || run.Kind != backend.Run {
		return false, false
	}
	_, found := holderAmong([]backend.Holder{{Owner: run}}, proc.Ancestors(o.PID))
	return found, true
}

// holderAmong returns the holder that is the first one of these processes.
func holderAmong(holders []backend.Holder, pids []int) (backend.Holder, bool) {
	boot, ns := boottime.BootID(), proc.Namespace()
	for _, pid := range pids {
		p, err := proc.Get(pid)
		if err != nil {
			break
		}
		ancestor := backend.Owner{BootID: boot, PIDNS: ns, PID: p.PID, Start: p.Start}
		for _, h := range holders {
			if h.Owner.Kind == backend.Run && SameProcess(h.Owner, ancestor) {
				return h, true
			}
		}
	}
	return backend.Holder{}, false
}

// State is what this host knows about the process of a holder or waiter.
type State int

const (
	Unknown State = iota // it runs on another host, or this host cannot look it up
	Running
	Suspended
	Ended
)

// StateOf looks up the process of a holder or waiter.
func StateOf(o backend.Owner) State {
	ours := isHere(o)
	local := o.Kind == backend.Foreign && o.BootID == "" // the kernel of this host reported the pid
	if o.Kind == backend.Detached || o.PID <= 0 || (!ours && !local) {
		return Unknown
	}
	p, err := proc.Get(o.PID)
	gone := errors.Is(err, fs.ErrNotExist) && isGone(o.PID)
	reused := o.Start != 0 && p.Start != o.Start // a holder that couldn't read its own start must not look dead, or its lock could be freed
	reusedOrZombie := err == nil && (reused || p.Zombie)
	switch {
	case ours && (gone || reusedOrZombie):
		return Ended
	case err != nil:
		return Unknown // another program may have passed the lock on to a child process
	case p.Stopped:
		return Suspended
	}
	return Running
}

// isGone reports whether the process has ended. It asks the kernel, since /proc may hide the
// processes of other users.
func isGone(pid int) bool { return errors.Is(unix.Kill(pid, 0), unix.ESRCH) }

// isHere reports whether the PID of o has a meaning for this process.
func isHere(o backend.Owner) bool {
	return o.BootID != "" && o.BootID == boottime.BootID() && o.PIDNS == proc.Namespace()
}
