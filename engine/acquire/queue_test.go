package acquire

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/schedule"
)

// remote returns a process of another host, which this one cannot look up.
func remote(pid int, replaces bool) backend.Owner {
	return backend.Owner{Kind: backend.Run, Host: "web2", BootID: "other", PID: pid, Replaces: replaces, Ordered: replaces}
}

func TestMaxWaitersNeedsEvidence(t *testing.T) {
	const never = time.Hour
	old := backend.Waiter{Owner: remote(7, false), Waiting: time.Minute}
	for name, c := range map[string]struct {
		ahead       backend.Waiter
		from, until time.Duration // when the service lists it before this run
		leaves      time.Duration
	}{
		"connected":             {backend.Waiter{Owner: old.Owner, Waiting: time.Minute, Alive: true}, 0, never, 0},
		"listed late":           {backend.Waiter{Owner: old.Owner, Alive: true}, 10 * time.Second, never, 10 * time.Second},
		"came at the same time": {backend.Waiter{Owner: old.Owner}, 0, never, 0},
		"renews its lease":      {old, 0, never, deadWaiterStays},
		"crashed":               {old, 0, time.Minute, never},
		"crashed, unknown age":  {backend.Waiter{Owner: old.Owner, Waiting: -never}, 0, time.Minute, never},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, left := time.Now(), never
			look := func(context.Context) (view, error) {
				w, age := c.ahead, time.Since(began)
				w.Waiting += age
				switch {
				case age < c.from:
					return view{self: -1}, nil
				case age < c.until:
					return view{waiters: []backend.Waiter{w, {}}, self: 1}, nil
				}
				return view{waiters: []backend.Waiter{{}}}, nil
			}
			newQueueLimit(1, backend.Request{TTL: 30 * time.Second}).watch(t.Context(), look, func(error) { left = time.Since(began) })
			if left < c.leaves || left > c.leaves+listedWithin {
				t.Errorf("%s: left after %v, want %v", name, left, c.leaves)
			}
		})
	}
}

// revocations is a service that records the revoked tokens.
type revocations struct {
	backend.Backend
	tokens []string
}

func (r *revocations) Revoke(_ context.Context, _, token string, _ bool) (backend.Holder, error) {
	r.tokens = append(r.tokens, token)
	return backend.Holder{}, nil
}

// A run that may not write the record takes no turn in it.
func TestNewestReplaceWinsByQueue(t *testing.T) {
	now := time.Now()
	self, rival, plain := remote(1, true), remote(2, true), remote(3, false)
	queue := func(owners ...backend.Owner) (v view) {
		for _, o := range owners {
			v.waiters = append(v.waiters, backend.Waiter{Owner: o})
		}
		v.self = slices.Index(owners, self)
		return v
	}
	heldBy := func(o backend.Owner, asked time.Duration, v view) view {
		v.holders = []backend.Holder{{Owner: o, Token: datedToken(now.Add(asked))}}
		return v
	}
	for name, c := range map[string]struct {
		view                       view
		unordered, leaves, revokes bool
	}{
		"newer waiter":                   {view: queue(self, plain, rival), leaves: true},
		"older waiter":                   {view: queue(rival, self, plain)},
		"older holder with a fast clock": {view: heldBy(rival, time.Hour, queue(self)), revokes: true},
		"holder without --replace":       {view: heldBy(plain, -time.Second, queue(self))},
		"not in the queue":               {view: heldBy(rival, -time.Second, queue())},
		"no queue, own grant":            {view: heldBy(self, 0, queue()), unordered: true},
		"no queue, older holder":         {view: heldBy(rival, -time.Millisecond, queue()), unordered: true, revokes: true},
		"no queue, newer holder":         {view: heldBy(rival, time.Millisecond, queue()), unordered: true, leaves: true},
	} {
		service := &revocations{}
		o := &order{b: service, req: backend.Request{Owner: self}, turn: schedule.NewTurn(service, "j"), noQueue: c.unordered}
		err := o.compete(t.Context(), c.view, datedToken(now))
		if (err != nil) != c.leaves || (len(service.tokens) > 0) != c.revokes {
			t.Errorf("%s: error %v, revoked %v", name, err, service.tokens)
		}
	}
}

// An older run that is about to leave must not take the newest one with it.
func TestHolderYieldsOnlyToNewerRuns(t *testing.T) {
	for waiting, yields := range map[time.Duration]bool{time.Second: true, time.Hour: false, -1: false} {
		o := &order{req: backend.Request{Owner: remote(1, true)}, turn: schedule.NewTurn(nil, "j"), look: func(context.Context) (view, error) {
			return view{waiters: []backend.Waiter{{Owner: remote(2, true), Waiting: waiting}}, self: -1}, nil
		}}
		if _, err := o.confirmByQueue(t.Context(), time.Now().Add(-time.Minute)); (err != nil) != yields {
			t.Errorf("the other run waits for %v: %v", waiting, err)
		}
	}
}
