package runner

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// FindProcess returns a process that Spec.Process may name. The error explains why dlock could
// not stop it.
func FindProcess(pid int) (proc.Process, error) {
	switch {
	case pid < 1:
		return proc.Process{}, fmt.Errorf("invalid process number %d", pid)
	case pid == 1:
		return proc.Process{}, errors.New("process 1 keeps this machine or container running, so dlock must not stop it")
	case pid == os.Getpid():
		return proc.Process{}, fmt.Errorf("process %d is this dlock", pid)
	case errors.Is(unix.Kill(pid, 0), unix.EPERM):
		return proc.Process{}, fmt.Errorf("no permission to stop process %d, which belongs to another user", pid)
	}
	p, err := proc.Get(pid)
	if errors.Is(err, errors.ErrUnsupported) {
		p, err = proc.Process{PID: pid}, nil
	}
	if h, alive := openHandle(p); err == nil && alive {
		h.release()
		return p, nil
	}
	return proc.Process{}, fmt.Errorf("process %d does not exist", pid)
}

// ErrNoProcess means that Spec.Process ended before Start.
var ErrNoProcess = errors.New("the process has ended")

// Errors of Join and TryLeave.
var (
	ErrEnding = errors.New("the process has ended, or is being stopped")
	ErrInUse  = errors.New("still in use")
)

// Join treats another process like Spec.Process: Wait also waits for it, and it is stopped together with Spec.Process.
// The error is ErrEnding or ErrNoProcess.
func (c *Command) Join(p proc.Process) error {
	return c.ask(func(s *script) error { return s.join(p) })
}

// Leave makes Wait return and leaves Spec.Process alone, unless it is being stopped.
func (c *Command) Leave() { _ = c.ask((*script).leave) }

// TryLeave is like Leave. It returns ErrInUse and changes nothing while a process that has joined still runs, other than
// a subshell. It returns ErrEnding if it comes too late.
func (c *Command) TryLeave() error {
	return c.ask(func(s *script) error {
		s.reap()
		for _, other := range s.joined {
			switch {
			case other.isRun:
				return fmt.Errorf("%w by dlock run (pid %d)", ErrInUse, other.PID)
			case !other.subshell && other.PID != s.first.PID: // an inner script, or a run that /proc hides
				return fmt.Errorf("%w by process %d, which shares it with --reentrant or --token", ErrInUse, other.PID)
			}
		}
		return s.leave()
	})
}

// Awaits reports whether Wait waits for a process or for one of its ancestors, other than Spec.Process.
func (c *Command) Awaits(pid int) (found bool) {
	pids := append(proc.Ancestors(pid), pid)
	_ = c.ask(func(s *script) error {
		found = slices.ContainsFunc(s.awaited(), func(p proc.Process) bool { return slices.Contains(pids, p.PID) && lives(p) })
		return nil
	})
	return found
}

// Ending reports whether Spec.Process and all others that Wait waits for have ended, or are being stopped.
func (c *Command) Ending() bool {
	var done bool
	err := c.ask(func(s *script) error {
		s.reap()
		done = s.done()
		return nil
	})
	return done || errors.Is(err, ErrEnding)
}

// ask lets the loop call f, unless the job is ending.
func (c *Command) ask(f func(*script) error) error {
	answer := make(chan error, 1)
	request := func(j job) {
		if s, ok := j.(*script); ok && !s.stopping() {
			answer <- f(s)
		} else {
			answer <- ErrEnding
		}
	}
	select {
	case c.requests <- request:
		return <-answer
	case <-c.done:
		return ErrEnding
	}
}
