package schedule

import (
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/calendar"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// ask returns the turn of a run that asks for the lock a minute after the last one.
func (s *service) ask() *Turn {
	time.Sleep(time.Minute)
	s.Now = time.Now()
	return &Turn{recordRef: recordRef{s, "j"}, asked: boottime.Now()}
}

func mustTake(t *testing.T, turn *Turn) {
	t.Helper()
	if err := turn.Take(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestLaterRunOutdatesAnEarlierOne(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s := &service{}
		earlier := s.ask()
		mustTake(t, earlier)
		mustTake(t, earlier)
		if !earlier.IsNewest(&s.PeriodRecord) {
			t.Errorf("the only run is not the newest: %s", s.Text)
		}
		later := s.ask()
		mustTake(t, later)
		if err := earlier.Take(t.Context()); !errors.Is(err, ErrOutdated) || !later.IsNewest(&s.PeriodRecord) {
			t.Errorf("the earlier run gets %v: %s", err, s.Text)
		}
	})
}

func TestPrecedingRunOvertakesOnlyClearlyOlderOnes(t *testing.T) {
	for otherIsOlder, want := range map[bool]error{true: nil, false: ErrOutdated} {
		virtualtime.Test(t, func(t *testing.T) {
			s := &service{}
			other := s.ask()
			mustTake(t, other)
			own := &Turn{recordRef: other.recordRef, asked: other.asked}
			if otherIsOlder {
				own = s.ask()
			}
			own.Precede()
			if err := own.Take(t.Context()); !errors.Is(err, want) || own.Overtook() != otherIsOlder {
				t.Errorf("the other run is older: %v. Got %v, want %v", otherIsOlder, err, want)
			}
		})
	}
}

func TestStartsOfOneScheduledTimeShareTheOccasion(t *testing.T) {
	s, two := &service{}, cronIn(t, "0 2 * * *", time.UTC)
	of := func(a attempt) Occasion { return s.job(a).Occasion() }
	if first := of(two.at("2h")); first == "" || first != of(two.at("2h1m")) || first == of(two.at("26h")) {
		t.Errorf("%q, a minute later %q, a day later %q", first, of(two.at("2h1m")), of(two.at("26h")))
	}
	if got := of(Options{Period: calendar.Every(day)}.at("2h")); got != "" {
		t.Errorf("without --cron: %q", got)
	}
}
