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

// followLeases passes each new deadline to the runner and its guard. They know the deadline told.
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

// losses are the reasons for which locks were lost while the command was running, by name.
type losses map[string]error

func (lost losses) first(locks []Lock) error {
	for _, l := range locks {
		if err := lost[l.Name]; err != nil {
			return err
		}
	}
	return nil
}

// watchLosses stops the command when any lock is lost, until the returned function is called.
func (s *session) watchLosses() (stop func() losses) {
	var (
		watchers sync.WaitGroup
		mu       sync.Mutex
		lost     = losses{}
		ended    = make(chan struct{})
	)
	for _, l := range s.List {
		watchers.Go(func() {
			err := s.watchLoss(l, ended)
			mu.Lock()
			defer mu.Unlock()
			lost[l.Name] = err
		})
	}
	return func() losses {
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
