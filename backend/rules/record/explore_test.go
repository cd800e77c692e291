package record

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/integration"
)

// These tests visit every state that three clients can reach, each with its own mode and short leases.
// The time is always 100. Instead of increasing it, a tick moves the ends of all leases closer.

const (
	today = Time(100)
	tick  = 1000 // nanoseconds: one unit of Time
	crew  = 3
)

// small is one state of the world: the record, and until when each client was told
// that it holds; 0 if it does not.
type small struct {
	r    Record
	held [crew]Time
}

type step struct {
	name string
	do   func(t *testing.T, s *small, modes []backend.Mode)
}

func name(i int) string { return string(rune('a' + i)) }

// steps are all that can happen next.
func steps() []step {
	all := []step{{"tick", func(_ *testing.T, s *small, _ []backend.Mode) { s.pass() }}}
	for i := range crew {
		token := name(i)
		all = append(all,
			step{"take " + token, func(t *testing.T, s *small, modes []backend.Mode) { s.take(t, i, modes[i]) }},
			step{"renew " + token, func(t *testing.T, s *small, _ []backend.Mode) {
				h, err := s.r.Renew(today, token, 0)
				s.answer(t, i, h.Expires, err)
			}},
			step{"release " + token, func(t *testing.T, s *small, _ []backend.Mode) {
				s.answer(t, i, 0, s.r.Release(today, token, nil))
			}},
			step{"quit " + token, func(_ *testing.T, s *small, _ []backend.Mode) { s.r.RemoveWaiter(token) }},
		)
	}
	return all
}

// pass lets one tick pass. Expired entries stay in the record, since the next operation removes them.
func (s *small) pass() {
	for i := range s.r.Holders {
		s.r.Holders[i].Expires = max(s.r.Holders[i].Expires-1, today)
	}
	for i := range s.r.Queue {
		s.r.Queue[i].Expires = max(s.r.Queue[i].Expires-1, today)
	}
	for i, until := range s.held {
		if s.held[i] = until - 1; until <= today+1 {
			s.held[i] = 0
		}
	}
}

func (s *small) take(t *testing.T, i int, mode backend.Mode) {
	fence, held := s.r.Fence, s.held[i]
	h, err := s.r.Take(today, Claim{Token: name(i), Mode: mode, TTL: 2 * tick, Leased: true, Seed: 1, QueueTTL: 2 * tick})
	var busy *backend.BusyError
	switch {
	case err == nil:
		if held == 0 && h.Fence <= fence {
			t.Fatalf("fence %d after %d", h.Fence, fence)
		}
		s.held[i] = h.Expires
	case errors.As(err, &busy):
	default:
		s.answer(t, i, 0, err)
	}
}

// answer checks and remembers what client i was told. Only a holder may be told that it holds the lock, and a
// holder must not be told that it has lost the lock.
func (s *small) answer(t *testing.T, i int, until Time, err error) {
	switch {
	case err == nil && s.held[i] == 0:
		t.Fatalf("%s has nothing, and is told that it has", name(i))
	case err == nil:
		s.held[i] = until
	case !errors.Is(err, backend.ErrLost):
		t.Fatal(err)
	case s.held[i] != 0:
		t.Fatalf("%s holds, and is told that it has lost", name(i))
	}
}

// exclusion fails if clients that cannot hold together believe that they do.
func (s *small) exclusion(t *testing.T, modes []backend.Mode) {
	var inside []backend.Mode
	for i, until := range s.held {
		if until > 0 {
			inside = append(inside, modes[i])
		}
	}
	if !together(inside) {
		t.Fatalf("they hold together: %v", inside)
	}
}

// alive fails if a client can never get the lock. If it asks on each tick, it must get the
// lock after the others have stopped asking, and at once if it is the first waiter of a free lock.
func (s *small) alive(t *testing.T, modes []backend.Mode) {
	for i := range crew {
		quiet := s.clone()
		quiet.r.Expire(today)
		first := len(quiet.r.Holders) == 0 && quiet.r.position(name(i)) == 0
		for range 5 {
			quiet.take(t, i, modes[i])
			if first || slices.ContainsFunc(quiet.r.Holders, func(h Holder) bool { return h.Token == name(i) }) {
				break
			}
			quiet.pass()
		}
		if quiet.held[i] == 0 {
			t.Fatalf("%s never gets in", name(i))
		}
	}
}

func (s *small) clone() *small {
	return &small{held: s.held, r: Record{
		Fence:   s.r.Fence,
		Holders: slices.Clone(s.r.Holders),
		Queue:   slices.Clone(s.r.Queue),
	}}
}

// plain removes the arrival times and the exact fencing tokens from the state, and returns it as text. So states
// that differ only in these are visited once.
func (s *small) plain() string {
	for i := range s.r.Holders {
		s.r.Holders[i].Since, s.r.Holders[i].Fence = 0, 0
	}
	for i := range s.r.Queue {
		s.r.Queue[i].Since = 0
	}
	s.r.Fence = min(s.r.Fence, 1)
	return fmt.Sprint(s.r, s.held)
}

func TestEveryOrderOfSteps(t *testing.T) {
	for _, modes := range integration.Variants([][]backend.Mode{
		{exclusive, exclusive, shared},
		{exclusive, exclusive, exclusive},
		{exclusive, shared, shared},
		{slots(2), slots(2), slots(2)},
		{slots(2), slots(2), exclusive},
		{slots(2), shared, exclusive},
	}) {
		t.Run(fmt.Sprint(modes), func(t *testing.T) {
			seen := map[string]bool{}
			for states := []*small{{}}; len(states) > 0; states = states[1:] {
				for _, st := range steps() {
					next := states[0].clone()
					st.do(t, next, modes)
					if key := next.plain(); !seen[key] {
						seen[key] = true
						next.exclusion(t, modes)
						next.alive(t, modes)
						states = append(states, next)
					}
				}
			}
			t.Logf("%d states", len(seen))
		})
	}
}

// pushed is a state of the small world in which the lock is offered to waiters. A client only believes
// that it holds the lock after an answer, not after an offer.
type pushed struct {
	small
	unreachable [crew]bool
}

func (s *pushed) push() Push {
	return Push{
		Offer: tick, Unreached: tick,
		Reaches: func(token string) bool { return !s.unreachable[int(token[0]-'a')] },
		Tell:    func(string, bool) {},
	}
}

// ask lets client i ask for the lock. It joins the queue, or answers an offer.
func (s *pushed) ask(t *testing.T, i int, mode backend.Mode) {
	fence, held := s.r.Fence, s.held[i]
	offered := slices.ContainsFunc(s.r.Holders, func(h Holder) bool { return h.Token == name(i) && h.Offered })
	h, err := s.push().Take(&s.r, today, Claim{Token: name(i), Mode: mode, TTL: 2 * tick, Leased: true, Seed: 1, QueueTTL: 2 * tick})
	if err == nil {
		h, err = s.r.Renew(today, name(i), 0) // as a service does if a holder repeats its request
	}
	var busy *backend.BusyError
	switch {
	case err == nil:
		if held == 0 && !offered && h.Fence <= fence {
			t.Fatalf("fence %d after %d", h.Fence, fence)
		}
		s.held[i] = h.Expires
	case errors.As(err, &busy), errors.Is(err, backend.ErrDenied):
	default:
		s.answer(t, i, 0, err)
	}
}

func (s *pushed) release(t *testing.T, i int) {
	if err := s.r.Release(today, name(i), nil); err == nil || s.held[i] != 0 {
		s.held[i] = today + 1 // an offer ends too
		s.answer(t, i, 0, err)
	}
	s.push().Promote(&s.r, today, 1)
}

// pushSteps returns everything that can happen next.
func pushSteps(t *testing.T, modes []backend.Mode) []func(*pushed) {
	all := []func(*pushed){func(s *pushed) { s.pass() }}
	for i := range crew {
		all = append(all,
			func(s *pushed) { s.ask(t, i, modes[i]) },
			func(s *pushed) { s.release(t, i) },
			func(s *pushed) { s.r.RemoveWaiter(name(i)); s.push().Promote(&s.r, today, 1) },
			func(s *pushed) { s.unreachable[i] = !s.unreachable[i] },
		)
	}
	return all
}

func (s *pushed) copy() *pushed { return &pushed{small: *s.clone(), unreachable: s.unreachable} }

// servesEveryone fails if a reachable client that asks on each tick does not get the lock after all
// others have stopped.
func (s *pushed) servesEveryone(t *testing.T, modes []backend.Mode) {
	for i := range crew {
		quiet := s.copy()
		quiet.unreachable = [crew]bool{true, true, true}
		quiet.unreachable[i] = false
		for range 6 {
			quiet.ask(t, i, modes[i])
			if quiet.held[i] != 0 {
				break
			}
			quiet.pass()
		}
		if quiet.held[i] == 0 {
			t.Fatalf("%s never gets the lock", name(i))
		}
	}
}

func TestEveryOrderOfPushedSteps(t *testing.T) {
	for _, modes := range integration.Variants([][]backend.Mode{
		{exclusive, exclusive, exclusive},
		{exclusive, shared, shared},
		{slots(2), slots(2), exclusive},
	}) {
		t.Run(fmt.Sprint(modes), func(t *testing.T) {
			seen := map[string]bool{}
			for states := []*pushed{{}}; len(states) > 0; states = states[1:] {
				for _, step := range pushSteps(t, modes) {
					next := states[0].copy()
					step(next)
					if key := fmt.Sprint(next.plain(), next.unreachable); !seen[key] {
						seen[key] = true
						next.exclusion(t, modes)
						next.servesEveryone(t, modes)
						states = append(states, next)
					}
				}
			}
			t.Logf("%d states", len(seen))
		})
	}
}
