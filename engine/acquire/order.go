package acquire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/owner"
	"github.com/dlock/dlock/engine/schedule"
)

// lookPause is the time between two looks of a waiter with --replace or --supersede.
const lookPause = 500 * time.Millisecond

// order implements --replace and --supersede. Of the runs with these flags, the one that asked last wins. Each takes a
// turn in the record beside the lock before it asks for the lock. An older one leaves as soon as it reads a newer turn,
// and reads the record once more before it starts or revokes anybody. Other waiters keep their place.
//
// With --replace, a run also revokes the holders that it finds on arrival, and older runs that get the lock first.
// Between two runs with --sequence, the higher number wins. A lower one that comes later yields: it waits as a plain run.
// The order can only decide which run wins. The lock alone keeps them apart.
type order struct {
	b       backend.Backend
	req     backend.Request
	look    looker
	turn    *schedule.Turn
	noQueue bool
	unused  atomic.Bool                      // the lock had neither a holder nor a record on arrival
	found   atomic.Pointer[[]backend.Holder] // the holders on arrival
	older   atomic.Pointer[[]backend.Waiter] // the waiters that were ahead at the first look
}

func newOrder(b backend.Backend, req backend.Request) *order {
	turn := schedule.NewTurn(b, req.Name)
	turn.Number = schedule.Number(req.Owner.Sequence)
	return &order{b: b, req: req, look: newLooker(b, req), turn: turn, noQueue: b.Limits().Unordered}
}

// applies reports whether a run has one of these flags, and does not yield. It accepts nil.
func (o *order) applies() bool { return o != nil && !o.turn.Yields() }

// enter takes the turn, if admit accepts the state of the lock. It outlasts the same outages as the request for the lock.
//
// The turn for an unused lock waits until the service has answered that request. The table of a database may be missing,
// and only that request knows whether to create it or to wait for a restore.
func (o *order) enter(ctx context.Context, req backend.Request, admit func(view) error) error {
	_, err := contend.Acquire(ctx, req, onlyTry(func(ctx context.Context) error {
		v, err := o.look(ctx)
		if backend.Retryable(err) {
			return err
		}
		o.unused.Store(err == nil && len(v.holders) == 0 && v.period == nil)
		if o.unused.Load() {
			return nil
		}
		if !o.turn.Taken() {
			if err := admit(v); err != nil {
				return err
			}
		}
		return o.check(ctx)
	}))
	return err
}

// onlyTry is a contend.Driver for a request that never finds a lock busy.
type onlyTry func(context.Context) error

func (try onlyTry) Try(ctx context.Context) (backend.Hold, error) { return nil, try(ctx) }
func (onlyTry) Wait(context.Context) error                        { return nil }
func (onlyTry) Withdraw(context.Context)                          {}

// check reads the record, and returns a *ReplacedError if a newer run has come. A run with --replace goes on without a
// record that the service refuses, since the queue orders it too. The queue knows no numbers.
func (o *order) check(ctx context.Context) error {
	switch err := o.turn.Take(ctx); {
	case errors.Is(err, schedule.ErrOutdated):
		v, _ := o.look(ctx)
		return &ReplacedError{o.newest(v)}
	case o.req.Owner.Replaces && o.turn.Number == "" && !backend.Retryable(err) && ctx.Err() == nil:
		return nil
	default:
		return err
	}
}

func (o *order) checkBriefly(ctx context.Context) error {
	ctx, cancel := retry.WithTimeout(ctx, retry.LongTimeout)
	defer cancel()
	return o.check(ctx)
}

// newest returns the run that has probably replaced this one.
func (o *order) newest(v view) backend.Owner {
	for _, w := range slices.Backward(v.waiters[v.self+1:]) {
		if w.Owner.Ordered {
			return w.Owner
		}
	}
	return backend.Owner{}
}

// begin is called when a run starts to wait. With --replace, it revokes the holders and sets their field Revoked. If the
// service does not answer, watch repeats the revocation.
func (o *order) begin(ctx context.Context, holders []backend.Holder) error {
	if o.unused.Load() && len(holders) > 0 {
		if err := o.checkBriefly(ctx); mustLeave(err) {
			return err
		}
	}
	if !o.req.Owner.Replaces {
		return nil
	}
	o.found.Store(new(slices.Clone(holders)))
	for i := range holders {
		if err := o.revoke(ctx, &holders[i]); !backend.Retryable(err) && err != nil {
			return err
		}
	}
	return nil
}

// revoke asks a dlock run to stop its command and release the lock. It leaves other holders alone: nothing would stop
// the script of a dlock acquire. The record shows if the holder is newer.
func (o *order) revoke(ctx context.Context, h *backend.Holder) error {
	if h.Owner.Kind != backend.Run || h.Token == "" || h.Revoked || h.Owner.MinHold {
		return nil
	}
	ctx, cancel := retry.WithTimeout(AsRevoker(ctx, o.req.Owner), retry.LongTimeout)
	defer cancel()
	if err := o.check(ctx); err != nil {
		return err
	}
	if !o.applies() || o.rank(*h) < 0 { // it may not have stored its number yet
		return nil
	}
	_, err := o.b.Revoke(ctx, o.req.Name, h.Token, false)
	if err != nil && !errors.Is(err, backend.ErrLost) { // it may have released the lock meanwhile
		return fmt.Errorf("cannot ask the holder to stop: %w", err)
	}
	h.Revoked = err == nil
	return nil
}

// AsRevoker returns a context for Backend.Revoke with which the holder learns who stopped it.
func AsRevoker(ctx context.Context, o backend.Owner) context.Context {
	return backend.WithRevoker(ctx, o.User+"@"+o.Host)
}

// watch competes with the other runs until ctx ends. It calls leave if one of them is newer.
func (o *order) watch(ctx context.Context, token string, leave func(error)) {
	for v := range o.look.repeat(ctx, lookPause/4, lookPause) {
		if err := o.compete(ctx, v, token); err != nil {
			leave(err)
			return
		}
	}
}

// compete returns only an error for which the run must leave. The next look repeats a request that fails.
func (o *order) compete(ctx context.Context, v view, token string) error {
	if len(v.holders) > 0 && !o.turn.IsNewest(v.period) {
		if err := o.checkBriefly(ctx); mustLeave(err) {
			return err
		}
	}
	if !o.applies() {
		return nil
	}
	if err := o.newerInQueue(v, token); err != nil {
		return err
	}
	for _, h := range v.holders {
		if o.mustStop(h, v) {
			if err := o.revoke(ctx, &h); mustLeave(err) {
				return err
			}
		}
	}
	return nil
}

func mustLeave(err error) bool {
	_, replaced := errors.AsType[*ReplacedError](err)
	_, outdated := errors.AsType[*schedule.OutdatedError](err)
	return replaced || outdated
}

// mustStop reports whether this run replaces a holder, unless the record says that this run is outdated.
func (o *order) mustStop(h backend.Holder, v view) bool {
	switch found := o.found.Load(); {
	case !o.req.Owner.Replaces || owner.SameRun(h.Owner, o.req.Owner):
		return false
	case found != nil && slices.ContainsFunc(*found, func(f backend.Holder) bool { return f.Token == h.Token }):
		return true
	case o.byQueue(h.Owner):
		return o.noQueue || v.self >= 0
	}
	return (h.Owner.Ordered || o.rank(h) > 0) && o.turn.Taken()
}

// rank compares the number of this run with that of a holder.
func (o *order) rank(h backend.Holder) int {
	return o.turn.Number.Compare(schedule.Number(h.Owner.Sequence))
}

// confirm checks that a run is still the newest, now that it holds the lock. first is nil if it has not waited.
func (o *order) confirm(ctx context.Context, first *firstWait) (err error) {
	var v view
	if first != nil {
		if v, err = o.confirmByQueue(ctx, first.since); err != nil {
			return err
		}
	} else if o.unused.Load() {
		o.turn.Precede() // a run that has taken a turn since may have revoked this holder
	}
	ctx, cancel := retry.WithBudget(ctx, retry.Outlast(patience.Looking(o.req, 0))) // the renewals go on meanwhile
	defer cancel()
	if err := retry.Do(ctx, retry.Record, o.check); err != nil {
		return err
	}
	if o.turn.Overtook() {
		return ErrStartOver // with a token that the older run cannot have revoked
	}
	if slices.ContainsFunc(v.holders, func(h backend.Holder) bool { return h.Revoked && owner.SameRun(h.Owner, o.req.Owner) }) {
		return fmt.Errorf("%w before the command started", backend.ErrRevoked)
	}
	return nil
}
