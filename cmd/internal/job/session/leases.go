package session

import (
	"context"
	"errors"
	"sync"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// deadline returns when to kill the command and when it must be dead, or zero for never. The earliest lease counts.
func (s *session) deadline() (kill, end boottime.Instant) {
	for _, l := range s.List {
		switch lease := l.Lease(); {
		case !lease.Ends() || s.IgnoreLoss:
		case kill.IsZero():
			kill, end = lease.KillAt(), lease.Deadline()
		default:
			kill, end = min(kill, lease.KillAt()), min(end, lease.Deadline())
		}
	}
	return kill, end
}

// followLeases passes each new deadline to the runner and its guard. told is the time for SIGKILL that they were
// given at the start.
func (s *session) followLeases(told boottime.Instant) {
	var mu sync.Mutex
	update := func() {
		mu.Lock()
		defer mu.Unlock()
		if kill, end := s.deadline(); kill != told {
			told = kill
			s.process.SetDeadline(kill, end)
		}
	}
	for _, l := range s.List {
		l.OnLease(update)
	}
	update() // for a renewal during the start
}

// watchLosses stops the command when any lock is lost, until the returned function is called. That returns why each
// lock was lost, or nil, in the order of List.
func (s *session) watchLosses() (stop func() []error) {
	var watchers sync.WaitGroup
	lost := make([]error, len(s.List))
	ended := make(chan struct{})
	for i, l := range s.List {
		watchers.Go(func() { lost[i] = s.watchLoss(l, ended) })
	}
	return func() []error {
		close(ended)
		watchers.Wait()
		return lost
	}
}

func (s *session) watchLoss(l Lock, ended <-chan struct{}) error {
	select {
	case <-ended:
		return nil
	case <-l.Context().Done():
	}
	loss := l.Loss()
	if loss == nil { // released after a panic
		return nil
	}
	if !s.IgnoreLoss {
		s.process.Stop(loss.Kill, loss.End)
	}
	s.events.Lost(l.Name, loss.Err)
	if s.IgnoreLoss && errors.Is(loss.Err, backend.ErrRevoked) { // otherwise it is gone, or the service does not answer
		_ = l.Release(context.Background(), s.result(ExitLost))
	}
	return loss.Err
}
