// Package interrupt lets signals cancel the requests of a run. Ctrl-Z and the end of a GitLab job also take a waiter out of its queue.
package interrupt

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/runner"
)

// Wait obeys the signals of a terminal while a run waits for its locks.
type Wait struct {
	signals *runner.Signals
	shell   proc.Process // see JobShell

	suspend  chan os.Signal // receives SIGTSTP
	watching atomic.Bool    // Begin has taken effect
}

// errSuspended cancels the acquire because Ctrl-Z is about to suspend this process.
var errSuspended = errors.New("suspended")

// SignalError means that a signal ended the wait.
type SignalError struct {
	Signal syscall.Signal
	Reason string // for the user, if something else counts as this signal
}

// Error returns the name of the signal.
func (e *SignalError) Error() string { return e.Signal.String() }

// Run calls f with a context that a signal cancels. After a signal, the error is a *SignalError, whatever f has returned.
func Run(signals *runner.Signals, f func(context.Context) error) error {
	return (&Wait{signals: signals}).once(f)
}

// NewWait returns a Wait that has not begun.
func NewWait(signals *runner.Signals) *Wait {
	return &Wait{signals: signals, shell: JobShell, suspend: make(chan os.Signal, 1)}
}

// Run is like the function Run. After Ctrl-Z, it cancels take, suspends this process, and then calls take again. It calls
// undo after each failure, since take may have succeeded just before a signal.
func (w *Wait) Run(take func(context.Context) error, undo func()) error {
	defer w.leaveSuspend()
	for {
		err := w.once(take)
		if err == nil {
			return nil
		}
		undo() // a suspended process could not renew its locks either
		if errors.Is(err, errSuspended) {
			err = w.stopOurselves()
		}
		if err != nil {
			return err
		}
	}
}

// once calls f, and may return errSuspended.
func (w *Wait) once(f func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	over, stopped := make(chan struct{}), make(chan error, 1)
	go func() { stopped <- w.watch(over, cancel) }()
	err := f(ctx)
	close(over)
	stop := <-stopped
	return cmp.Or(w.pending(), w.checkJobShell(), stop, err)
}

// pending reads the signals that have arrived, and returns the first one that cancels a wait.
func (w *Wait) pending() error {
	for len(w.signals.C) > 0 {
		if sig := (<-w.signals.C).(syscall.Signal); CancelsWait(sig) {
			return &SignalError{Signal: sig}
		}
	}
	return nil
}

// watch cancels the acquire when a signal comes, until over is closed. It returns the reason. A signal
// takes precedence over a suspension.
func (w *Wait) watch(over <-chan struct{}, cancel context.CancelCauseFunc) error {
	var stop error
	var look <-chan time.Time
	if w.shell.PID != 0 {
		look = time.Tick(shellPoll)
	}
	for {
		select {
		case <-look:
			if err := w.checkJobShell(); err != nil && stop == nil {
				stop = err
				cancel(stop)
			}
		case s := <-w.signals.C:
			if sig := s.(syscall.Signal); CancelsWait(sig) && (stop == nil || errors.Is(stop, errSuspended)) {
				stop = &SignalError{Signal: sig}
				cancel(stop)
			}
		case <-w.suspend:
			if stop == nil {
				stop = errSuspended
				cancel(stop)
			}
		case <-over:
			return stop
		}
	}
}

// Begin makes Ctrl-Z leave the queue first, since a suspended waiter would block all others behind it. Call it when a
// lock is busy.
func (w *Wait) Begin() {
	w.signals.Await()
	if !signal.Ignored(syscall.SIGTSTP) {
		signal.Notify(w.suspend, syscall.SIGTSTP)
		w.watching.Store(true)
	}
}

// leaveSuspend makes Ctrl-Z suspend this process, as it did before Begin. That must hold before the command starts.
// Otherwise Ctrl-Z would suspend only the command, and the shell would keep waiting.
func (w *Wait) leaveSuspend() {
	if w.watching.Load() {
		runner.RestoreSuspend(w.suspend)
	}
}

// stopOurselves suspends this process, as SIGTSTP would have done. It returns when the process is
// continued, or returns the signal that cancels the acquire.
func (w *Wait) stopOurselves() error {
	if err := w.pending(); err != nil { // also drops an old SIGCONT
		return err
	}
	_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	// SIGSTOP may take effect in another thread first, so wait for SIGCONT here.
	for s := range w.signals.C {
		switch sig := s.(syscall.Signal); {
		case sig == syscall.SIGCONT:
			return nil
		case CancelsWait(sig):
			return &SignalError{Signal: sig}
		}
	}
	return nil
}

// Notify is like signal.Notify, but a signal that this process ignores stays ignored, such as SIGHUP under nohup(1).
func Notify(c chan<- os.Signal, signals ...os.Signal) {
	for _, sig := range signals {
		if !signal.Ignored(sig) {
			signal.Notify(c, sig)
		}
	}
}

// CancelsWait reports whether sig cancels a pending acquire. Only SIGCONT and SIGWINCH do not.
func CancelsWait(sig syscall.Signal) bool { return sig != syscall.SIGCONT && sig != syscall.SIGWINCH }
