package engine

import (
	"cmp"
	"context"
	"maps"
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
	Awaited   string           // the job's lock
	Paused    []backend.Status // the lock that Waiter waits for, or else all that the job may need
	IsListed  bool             // those locks are this pause's own
	Waiter    *backend.Owner   // nil if the service lists no waiters
	IsCertain bool             // the job can't end before that waiter
}

// The pause between two looks doubles.
const (
	stalemateLookPause  = time.Second
	stalemateLookAtMost = time.Minute
)

// guessAfter is how long a pause waits before it mentions someone else's pause without proof. Most jobs end by then, and a tired
// reader would follow the hint.
const guessAfter = time.Minute

// mostGuesses is how many waiters one wait reports that may have nothing to do with the job.
const mostGuesses = 3

// stalemateWatch is what one wait for a job has reported.
type stalemateWatch struct {
	awaited string
	listed  []string // the locks of this dlock pause
	began   time.Time
	report  func(Stalemate)

	told    map[string]bool // whether that was certain, by the token of the pause
	guesses int
}

// watchStalemates reports each pause once, and again if a guess becomes certain. It returns when ctx ends.
func (s *Service) watchStalemates(ctx context.Context, awaited string, listed []string, report func(Stalemate)) {
	w := &stalemateWatch{awaited: awaited, listed: listed, began: time.Now(), report: report, told: map[string]bool{}}
	for pause := stalemateLookPause; retry.Sleep(ctx, pause) == nil; pause = min(2*pause, stalemateLookAtMost) {
		list, _ := s.InspectOnce(ctx, listed...) // after an error, the next look decides
		if !s.Limits().Metered {                 // an earlier pause may have the lock
			all, _ := s.InspectOnce(ctx)
			list = append(all, list...)
		}
		locks := byName(list)
		switch holders := locks[awaited].Holders; {
		case ctx.Err() != nil, len(holders) == 0, schedule.HasPause(holders):
		case s.Limits().Unordered:
			w.reportPauses(locks)
		default:
			w.reportWaiters(locks)
		}
	}
}

// mayGuess reports whether the wait has been long enough to mention a paused lock without proof.
func (w *stalemateWatch) mayGuess(name string) bool {
	if slices.Contains(w.listed, name) {
		return time.Since(w.began) > acquire.GivesWayWithin
	}
	return time.Since(w.began) >= guessAfter
}

// reportPauses names the paused locks together, on a service that can't say which of them anybody waits for.
func (w *stalemateWatch) reportPauses(locks map[string]backend.Status) {
	found := Stalemate{Awaited: w.awaited, IsListed: true}
	for _, name := range slices.Sorted(maps.Keys(locks)) {
		pause := schedule.PauseOf(locks[name])
		if pause == nil || !w.mayGuess(name) {
			continue
		}
		if _, isTold := w.told[pause.Token]; !isTold {
			w.told[pause.Token] = false
			found.Paused = append(found.Paused, locks[name])
			found.IsListed = found.IsListed && slices.Contains(w.listed, name)
		}
	}
	if len(found.Paused) > 0 {
		w.report(found)
	}
}

// reportWaiters names the runs that wait for a paused lock, and may keep the job from ending.
func (w *stalemateWatch) reportWaiters(locks map[string]backend.Status) {
	for _, found := range w.suspectsIn(locks) {
		token := schedule.PauseOf(found.lock).Token
		isCertain := found.relation >= sameProcess
		wasCertain, isTold := w.told[token]
		if wasCertain || (!isCertain && (isTold || w.guesses == mostGuesses)) {
			continue
		}
		if !isCertain {
			w.guesses++
		}
		w.told[token] = isCertain
		w.report(Stalemate{
			Awaited: w.awaited, Paused: []backend.Status{found.lock}, IsListed: slices.Contains(w.listed, found.lock.Name),
			Waiter: &found.waiter, IsCertain: isCertain,
		})
	}
}

// suspect is a waiter for a paused lock.
type suspect struct {
	lock     backend.Status
	waiter   backend.Owner
	relation relation
}

// suspectsIn returns the closest ones first. A certain one leaves no room for others.
func (w *stalemateWatch) suspectsIn(locks map[string]backend.Status) (suspects []suspect) {
	blockers := blockersOf(w.awaited, locks)
	for _, lock := range locks {
		if !schedule.HasPause(lock.Holders) {
			continue
		}
		for _, waiter := range lock.Waiters {
			r := closestRelation(waiter, blockers)
			if r < sameProcess {
				r = closestRelation(waiter, locks[w.awaited].Holders)
			}
			if w.counts(r, lock.Name) {
				suspects = append(suspects, suspect{lock, waiter.Owner, r})
			}
		}
	}
	slices.SortFunc(suspects, func(a, b suspect) int {
		return cmp.Or(cmp.Compare(b.relation, a.relation), cmp.Compare(a.lock.Name, b.lock.Name))
	})
	if len(suspects) > 0 && suspects[0].relation >= sameProcess {
		return slices.DeleteFunc(suspects, func(c suspect) bool { return c.relation < sameProcess })
	}
	return suspects
}

// blockersOf returns the holders of a lock, those of the locks that they or their nested runs wait for, and so on.
func blockersOf(name string, locks map[string]backend.Status) []backend.Holder {
	blockers := slices.Clone(locks[name].Holders)
	isBlocker := func(w backend.Waiter) bool { return closestRelation(w, blockers) >= sameProcess }
	seen := map[string]bool{name: true}
	for known := 0; known < len(blockers); {
		known = len(blockers)
		for other, lock := range locks {
			if !seen[other] && slices.ContainsFunc(lock.Waiters, isBlocker) {
				seen[other] = true
				blockers = append(blockers, lock.Holders...)
			}
		}
	}
	return blockers
}

// counts reports whether the wait has been long enough to mention such a waiter for the named lock.
func (w *stalemateWatch) counts(r relation, name string) bool {
	switch r {
	case unrelated:
		return false
	case outside: // the job may still have started it through a daemon
		return time.Since(w.began) >= guessAfter
	case otherHost, sameHost:
		return w.mayGuess(name)
	case sameProcess:
		return time.Since(w.began) > acquire.GivesWayWithin
	}
	return true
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
