package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/owner"
	"github.com/dlock/dlock/engine/schedule"
)

// Stalemate is a job that a pause is waiting for, and that may itself be waiting for a paused lock, as in a nested run. Only a
// person can end that, because someone may already rely on the paused lock.
type Stalemate struct {
	Awaited   string // the job's lock
	Paused    string
	IsListed  bool           // the paused lock is one of this pause's own
	Waiter    *backend.Owner // waits for it. It's nil if the service lists no waiters
	IsCertain bool           // that waiter is part of the job
}

// The pause between two looks doubles.
const (
	stalemateLookPause  = time.Second
	stalemateLookAtMost = time.Minute
)

// mostGuesses is how many stalemates one wait reports for which nothing points to the job's host.
const mostGuesses = 3

// watchStalemates reports each pause once, until ctx ends. listed are the locks of this dlock pause.
func (s *Service) watchStalemates(ctx context.Context, awaited string, listed []string, report func(Stalemate)) {
	began, told, guesses := time.Now(), map[string]bool{}, 0
	for pause := stalemateLookPause; retry.Sleep(ctx, pause) == nil; pause = min(2*pause, stalemateLookAtMost) {
		locks, _ := s.InspectOnce(ctx, listed...)                       // after an error, the next look decides
		if limits := s.Limits(); !limits.Metered && !limits.Unordered { // an earlier pause may have the lock
			all, _ := s.InspectOnce(ctx)
			locks = append(all, locks...)
		}
		for _, found := range s.suspectsIn(byName(locks), awaited, time.Since(began)) {
			isGuess := found.relation < sameHost
			if told[found.token] || (isGuess && guesses == mostGuesses) || ctx.Err() != nil {
				continue
			}
			if isGuess {
				guesses++
			}
			told[found.token] = true
			found.IsListed = slices.Contains(listed, found.Paused)
			report(found.Stalemate)
		}
	}
}

// suspect is a Stalemate with its evidence.
type suspect struct {
	Stalemate
	relation relation
	token    string // of the pause
}

// suspectsIn returns the closest ones first. A certain one leaves no room for others.
func (s *Service) suspectsIn(locks map[string]backend.Status, awaited string, waited time.Duration) (suspects []suspect) {
	holders := locks[awaited].Holders
	if len(holders) == 0 || schedule.HasPause(holders) {
		return nil
	}
	for name, lock := range locks {
		pause := schedule.PauseOf(lock)
		if pause == nil {
			continue
		}
		if s.Limits().Unordered {
			suspects = append(suspects, suspect{Stalemate{Awaited: awaited, Paused: name}, otherHost, pause.Token})
		}
		for _, w := range lock.Waiters {
			r := closestRelation(w, holders)
			suspects = append(suspects, suspect{Stalemate{Awaited: awaited, Paused: name, Waiter: &w.Owner, IsCertain: r >= sameProcess}, r, pause.Token})
		}
	}
	suspects = slices.DeleteFunc(suspects, func(c suspect) bool { return !c.relation.countsAfter(waited) })
	slices.SortFunc(suspects, func(a, b suspect) int {
		return cmp.Or(cmp.Compare(b.relation, a.relation), cmp.Compare(a.Paused, b.Paused))
	})
	if len(suspects) > 0 && suspects[0].IsCertain {
		return slices.DeleteFunc(suspects, func(c suspect) bool { return !c.IsCertain })
	}
	return suspects
}

// relation is what a waiter may have to do with a holder. A higher one is closer.
type relation int

const (
	unrelated   relation = iota // it's a pause, or has waited for longer than the holder has run
	outside                     // both run on this host, but it isn't the holder's descendant
	otherHost                   // as after ssh
	sameHost                    // but not on this one
	sameProcess                 // a start that hasn't given way yet
	descendant
)

// countsAfter reports whether a pause has waited long enough to mention such a waiter.
func (r relation) countsAfter(waited time.Duration) bool {
	switch r {
	case unrelated:
		return false
	case outside: // the job may still have started it through a daemon
		return waited >= time.Minute
	case descendant:
		return true
	}
	return waited > acquire.GivesWayWithin
}

func closestRelation(w backend.Waiter, holders []backend.Holder) (closest relation) {
	for _, h := range holders {
		closest = max(closest, relationOf(w, h))
	}
	return closest
}

// ageNoise is by how much a service may misjudge the age of a holder or a waiter.
const ageNoise = 3 * time.Second

func relationOf(w backend.Waiter, h backend.Holder) relation {
	isDescendant, isKnown := owner.Descends(w.Owner, h.Owner)
	switch {
	case schedule.IsPause(w.Owner), h.Held >= 0 && w.Waiting > h.Held+ageNoise:
		return unrelated
	case owner.SameRun(w.Owner, h.Owner):
		return sameProcess
	case isDescendant:
		return descendant
	case isKnown:
		return outside
	case w.Owner.Host == h.Owner.Host:
		return sameHost
	}
	return otherHost
}
