package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/testkit/memorytest"
)

// pausingOf prepares a pause by a process on another host, which waits for at most wait.
func pausingOf(t *testing.T, s *Service, pid int, length, wait time.Duration, names ...string) *Pausing {
	t.Helper()
	states, err := s.InspectOnce(t.Context(), names...)
	check(t, err)
	return s.Pausing(states, PauseRequest{For: length, By: request(pid, backend.Detached).Owner, Waiting: acquire.Options{Wait: wait}})
}

func TestFailedPauseOnlyConfirmsWhatItStillSees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, link := connect(new(memorytest.Server))
		job := take(t, s, request(1, backend.Run))
		defer job.Release(t.Context(), nil)
		check(t, pausingOf(t, s, 2, time.Hour, 0, "db").Run(t.Context()))
		pausing := pausingOf(t, s, 3, 2*time.Hour, time.Minute, "db", "j")
		if pausing.Run(t.Context()) == nil {
			t.Fatal("a running job was paused")
		}

		db, err := s.Status(t.Context(), "db")
		check(t, err)
		check(t, s.Resume(t.Context(), "db", schedule.PauseOf(db), StepProgress{}))
		check(t, pausingOf(t, s, 4, 10*time.Minute, 0, "db").Run(t.Context()))
		if got := pausing.Confirmed(t.Context())[0]; got.IsOver() || got.IsInDoubt || got.EndsIn > 10*time.Minute {
			t.Errorf("after someone else's shorter pause: %+v", got.Pause)
		}

		link.cut(time.Minute)
		if !pausing.Confirmed(t.Context())[0].IsInDoubt {
			t.Error("the pause was confirmed during an outage")
		}
		time.Sleep(time.Minute)
	})
}
