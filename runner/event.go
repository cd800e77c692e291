package runner

import (
	"cmp"
	"syscall"
	"time"

	"github.com/dlock/dlock/internal/proc"
)

// Event is something that a person should know. An event is dropped if nobody reads it in
// time: a blocked standard error must not delay a kill.
type Event struct {
	Kind      EventKind
	Signal    syscall.Signal // Stopping, Killing: the signal that dlock received; 0 for MaxRun
	Grace     time.Duration  // Stopping, StoppingBackground: the time until SIGKILL. Killed: the time since the stop signal, or 0
	Processes []Named        // the processes concerned, where there are any. Stopping: those that an ended command has left
	Err       error          // Unguarded, GuardFailing
}

// EventKind says what happened.
type EventKind int

const (
	Stopping             EventKind = iota // the stop signal was sent, because of a signal or MaxRun
	Killing                               // SIGKILL was sent, because SIGINT came while stopping
	WaitingForBackground                  // the command ended, but its background processes run; repeated
	StoppingBackground                    // the command's background processes were asked to end
	NotPermitted                          // we lack the permission to signal some processes
	Remaining                             // some processes are still alive at the end of the deadline
	Unguarded                             // the guard process ended and cannot be replaced yet
	Killed                                // SIGKILL was sent, because the grace period or the lease is over
	LeavingDaemons                        // the job is over, but daemons that it has started continue
	GuardFailing                          // the guard process keeps dying, or still cannot be replaced; reported once
	OnlyShell                             // in the mode Mixed, a request to end went to "sh -c" and not to its children; reported once
	OnlyClient                            // a signal ends a client of Docker or Podman, whose container may go on; reported once
)

// Named is a process with the name of its program.
type Named struct {
	PID     int
	Command string // the name of its executable, or "" if that is hidden
	Title   string // what it calls itself. Only a terminal may show that
}

// Program returns a name for the process that may leave this host. It may wait for a file system, so the loop that stops a job
// must not call it.
func (n Named) Program() string {
	if n.Command != "" {
		return n.Command
	}
	return cmp.Or(proc.ProgramCalled(n.Title), "an unknown program")
}

// reportOn reports an event about the processes in list that still run. If all have ended, it reports nothing, and
// returns false. Without /proc, all count as running.
func (c *Command) reportOn(list []proc.Process, e Event) bool {
	for _, p := range list {
		named := Named{PID: p.PID, Command: proc.ExecutableName(p.PID), Title: proc.Title(p.PID)}
		if p.Start == 0 || unchanged(p) {
			e.Processes = append(e.Processes, named)
		}
	}
	if len(e.Processes) == 0 {
		return false
	}
	c.report(e)
	return true
}

// report passes an event to Wait.
func (c *Command) report(e Event) {
	select {
	case c.events <- e:
	default:
	}
}
