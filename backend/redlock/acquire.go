package redlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
)

const (
	splitTries = 8                     // takes without a winner, until the lock counts as busy
	splitPause = 20 * time.Millisecond // longest pause after the first of them. It grows with each
)

// mayHold reports whether a take with this error may have taken the lock on the server.
func mayHold(err error) bool {
	return !errors.Is(err, errBusy) && !errors.Is(err, backend.ErrLost) && !backend.Unchanged(err)
}

// acquisition is the contend.Driver of one request.
type acquisition struct {
	client
	uncertain []*server // servers on which the last take may have succeeded in vain
	fence     uint64    // the largest fencing token so far
	undo      []byte    // the history to store again, if the last take replaced it
	waits     bool
	witnesses []witness // one for each server
	impatient bool      // the request ends with its first failure
	waiter

	// unrefused counts for each server the takes that it has granted, or may still grant. Unlike uncertain, it includes the
	// answers that arrive after their attempt has ended.
	unrefused []atomic.Int64
}

// witness tells a server that has lost the lock from one on which it was released.
type witness struct {
	rediscommon.Witness
	attempt int64 // that the server has stored
}

// Acquire takes the lock on a majority of the servers.
func (b *Backend) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	return b.calls.Acquire(ctx, req, b.acquire)
}

func (b *Backend) acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	if err := b.Limits().Check(req); err != nil {
		return nil, err
	}
	c, err := b.client(req.Name, claim{Token: req.Token, TTL: req.TTL, Owner: req.Owner, mode: req.Mode, slot: pickSlot(req.Mode, nil)})
	if err != nil {
		return nil, err
	}
	return contend.Acquire(ctx, req, &acquisition{
		client: c, waits: !req.NoWait, impatient: req.NoWait && req.Outage == 0,
		witnesses: make([]witness, len(b.servers)), unrefused: make([]atomic.Int64, len(b.servers)), waiter: waiter{life: ctx},
	})
}

// Try takes the lock. If several clients took it on some servers each, so that none has a majority, all of
// them release it and try again after a random time.
func (c *acquisition) Try(ctx context.Context) (backend.Hold, error) {
	if c.impatient {
		var cancel context.CancelFunc
		ctx, cancel = retry.WithTimeout(ctx, max(retry.ShortTimeout, c.b.Limits().Connect))
		defer cancel()
	}
	for n := 1; ; n++ {
		hold, err := c.tryOnce(ctx)
		split, isSplit := errors.AsType[*splitError](err)
		if !isSplit {
			return hold, err
		}
		if n == splitTries || c.b.backOff(ctx, n) != nil {
			return nil, &split.BusyError
		}
	}
}

// splitError means that no client has a majority.
type splitError struct{ backend.BusyError }

func (c *acquisition) tryOnce(ctx context.Context) (backend.Hold, error) {
	sent, attempt := c.b.clock(), c.attempt()
	late := lateLimit                                              // at first, wait for all servers, in case two addresses name the same one
	if c.b.distinct.Load() && c.claim.mode.Kind != backend.Slots { // the first majority may give different slots
		late = 0
	}
	takes := c.takeEverywhere(ctx, attempt)
	answers := collect(ctx, c.b, late, takes)
	c.took = c.b.clock().Sub(sent)
	c.uncertain, c.undo = nil, nil
	for _, a := range answers {
		if mayHold(a.err) {
			c.uncertain = append(c.uncertain, a.server)
		}
		c.fence = max(c.fence, a.value.fence)
		switch w := &c.witnesses[a.index]; a.value.witness {
		case "stored":
			w.attempt = attempt
			w.Stored(a.value.longestTTL())
		case "lost":
			w.Lost()
		}
	}
	before, err := c.count(answers)
	if err == nil {
		var h *hold
		if h, err = c.win(ctx, sent, attempt, before); err == nil {
			return h, nil
		}
	}
	takes.obsolete.Store(true)
	send(c.b, c.uncertain, retry.LongTimeout, c.release(attempt, c.fence, c.undo)) // a later attempt ignores it
	return nil, err
}

func (c *acquisition) takeEverywhere(ctx context.Context, attempt int64) round[vote] {
	var takes []take
	c.taken = nil
	for i, w := range c.witnesses {
		c.unrefused[i].Add(1)
		takes = append(takes, take{Attempt: attempt, Fence: c.fence, Waits: c.waits, Witness: w.attempt, LostLease: w.Lease().Milliseconds()})
		c.taken = append(c.taken, make(chan struct{}))
	}
	sender := c.client
	return send(c.b, c.b.servers, timeoutOf(ctx), func(ctx context.Context, s *server) (vote, error) {
		defer close(sender.taken[s.index])
		v, err := sender.take(ctx, s, takes[s.index])
		if !mayHold(err) {
			c.unrefused[s.index].Add(-1)
		}
		return v, err
	})
}

// count returns the votes of a majority that granted the lock, and the same slot of it.
func (c *acquisition) count(answers []answer[vote]) ([]vote, error) {
	if err := c.b.sameServer(answers); err != nil {
		return nil, err
	}
	bySlot := map[int][]vote{}
	var states []state
	var errs []error
	for _, a := range answers {
		switch {
		case a.err == nil:
			bySlot[a.value.slot] = append(bySlot[a.value.slot], a.value)
		case errors.Is(a.err, backend.ErrNewerFormat):
			return nil, a.err
		case !errors.Is(a.err, errBusy):
			errs = append(errs, a.err)
			continue
		}
		states = append(states, a.value.state)
	}
	for _, granted := range bySlot {
		if len(granted) >= c.b.majority() {
			c.b.distinct.Store(true)
			return granted, nil
		}
	}
	if len(errs) >= c.b.veto() {
		return nil, c.b.refusal(errs)
	}
	return nil, c.busy(states)
}

// busy returns the error for a take without a majority, and prepares the next one.
func (c *acquisition) busy(states []state) error {
	for i := range states { // the release of an earlier attempt may be on its way
		states[i].leases = slices.DeleteFunc(states[i].leases, func(l lease) bool { return l.Token == c.claim.Token })
	}
	mode := c.claim.mode
	c.claim.slot, c.holders = pickSlot(mode, states), elected(states, c.b.majority())
	if len(c.holders) > 0 {
		switch theirs := c.holders[0].mode; {
		case theirs != mode && theirs.Kind == mode.Kind:
			return backend.OtherSlots(mode.N, theirs.N)
		case theirs != mode, mode.Kind != backend.Shared && len(c.holders) >= mode.N:
			return &backend.BusyError{Holders: holdersOf(c.holders)}
		}
	}
	c.holders = nil
	return &splitError{backend.BusyError{Holders: holdersOf(elected(states, 1))}}
}

// pickSlot returns one of the slots that are taken on the fewest servers, or 0 in other modes. Clients that ask at the
// same time should pick different ones.
func pickSlot(mode backend.Mode, states []state) (slot int) {
	const choice = 256 // more vacant slots than that need not be considered
	taken := map[int]int{}
	for _, s := range states {
		for _, l := range s.leases {
			taken[l.slot]++
		}
	}
	for _, i := range rand.Perm(min(mode.N, len(taken)+choice)) {
		if slot == 0 || taken[i+1] < taken[slot] {
			slot = i + 1
		}
	}
	return slot
}

// sameServer returns an error if two addresses belong to one server. Such a server has one vote only, but the lock
// would tolerate fewer failures than the user expects.
func (b *Backend) sameServer(answers []answer[vote]) error {
	var same []string
	for _, a := range answers {
		if e, ok := errors.AsType[*sameServerError](a.err); ok {
			same = append(same, a.Address(), b.servers[e.other%len(b.servers)].Address())
		}
	}
	if same == nil {
		return nil
	}
	slices.Sort(same)
	return backend.InvalidURL("%s are the same server. Name independent servers", strings.Join(slices.Compact(same), ", "))
}

// win makes the client the holder, after a majority granted the lock: it draws a fencing token and writes
// the history.
func (c *acquisition) win(ctx context.Context, sent boottime.Instant, attempt int64, granted []vote) (*hold, error) {
	var states []state
	c.fence++
	for _, v := range granted {
		c.fence = max(c.fence, v.micros, v.drawn) // a server that has lost data still knows the time
		states = append(states, v.state)
	}
	before := latest(states)
	if c.claim.slot = granted[0].slot; !c.claim.grouped() {
		c.undo = before.encode()
	}
	h := &hold{client: c.client, began: c.b.clock(), history: before.next(c.fence, c.claim), last: lastRun(states, c.claim.Token)}
	h.lease = backend.NewLease(sent, c.claim.TTL, c.claim.TTL)
	switch _, err := agreed(c.b, ask(ctx, c.b, 0, c.confirm(attempt, h.history))); {
	case errors.Is(err, backend.ErrLost):
		return nil, c.b.tooSlow(h.lease)
	case err != nil:
		return nil, err
	}
	if h.lease.Deadline().Sub(c.b.clock()) < c.claim.TTL/3 {
		return nil, c.b.tooSlow(h.lease)
	}
	return h, nil
}

// tooSlow returns the error for a majority that took too much of the lease to grant it.
func (b *Backend) tooSlow(l backend.Lease) error {
	msg := fmt.Sprintf("%s: a majority took %v to grant a lease of %v, and too little of it is left: use a longer --ttl",
		b.opts.address(), b.clock().Sub(l.Sent).Round(time.Millisecond), l.TTL)
	return &backend.ServiceError{Msg: msg, Kind: backend.ErrUnavailable}
}

// Withdraw releases what the takes left behind. A server that has not answered learns that no take of this token
// counts any more.
func (c *acquisition) Withdraw(ctx context.Context) {
	for i, w := range c.witnesses {
		if s := c.b.servers[i]; w.attempt > 0 && !slices.Contains(c.uncertain, s) {
			c.uncertain = append(c.uncertain, s)
		}
	}
	if len(c.uncertain) == 0 {
		return
	}
	release := c.release(finished, c.fence, c.undo)
	r := sendRelease(c.b, c.uncertain, c.claim.TTL, contend.Undo, func(try context.Context, s *server) (struct{}, error) {
		_, err := release(try, s)
		hasReturned := ctx.Err() != nil
		hasRefusedAll := backend.Unchanged(err) && c.unrefused[s.index].Load() == 0
		if hasReturned || hasRefusedAll {
			return struct{}{}, nil
		}
		return struct{}{}, err
	})
	p := newProgress(ctx, c.uncertain, max(1, len(c.uncertain)-c.b.veto()+1))
	var timeout <-chan time.Time
	for len(p.open) > 0 {
		if timeout == nil && !c.b.canBlock(p.open) {
			timeout = p.waitForMinority(lateLimit)
		}
		select {
		case s := <-r.heard:
			p.hear(s)
		case a := <-r.answers:
			p.finish(a.server, a.err)
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}

// canBlock reports whether takes on these servers could keep others from a majority. A server that has never answered has
// received none.
func (b *Backend) canBlock(servers []*server) bool {
	reached := 0
	for _, s := range servers {
		if s.Connected() {
			reached++
		}
	}
	return reached >= b.veto()
}
