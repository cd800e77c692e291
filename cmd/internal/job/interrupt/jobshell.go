package interrupt

import (
	"errors"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// JobShell is the top shell of the GitLab job that has started this process, or zero. GitLab's shell executor cancels a job by
// killing only that shell, so a Wait treats its end as SIGHUP. A keeper has left the job's session, and sets this before it waits.
var JobShell = findJobShell()

// shellPoll is how often a Wait looks at JobShell. That only frees a place in the queue: the look after the grant prevents the start.
const shellPoll = 5 * time.Second

// findJobShell returns the leader of this session. A process under nohup or setsid, or an orphan, is meant to outlive its job.
func findJobShell() (none proc.Process) {
	if os.Getenv("GITLAB_CI") != "true" || signal.Ignored(syscall.SIGHUP) {
		return none
	}
	session, _ := unix.Getsid(0)
	leader, err := proc.Get(session)
	if err != nil || leader.Zombie || !slices.Contains(proc.Ancestors(os.Getpid()), session) {
		return none
	}
	return leader
}

// checkJobShell returns a *SignalError if JobShell has ended.
func (w *Wait) checkJobShell() error {
	if w.shell.PID == 0 || !hasEnded(w.shell) {
		return nil
	}
	return &SignalError{Signal: syscall.SIGHUP, Reason: "stopped waiting because the GitLab job was canceled or has ended"}
}

func hasEnded(p proc.Process) bool {
	now, err := proc.Get(p.PID)
	if err != nil { // the cause may also be a lack of file descriptors
		return errors.Is(unix.Kill(p.PID, 0), unix.ESRCH)
	}
	return now.Zombie || now.Start != p.Start
}
