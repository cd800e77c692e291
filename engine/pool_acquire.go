package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/owner"
)

// dlock acquire --pool needs its slot only while it waits. Afterwards it has an ordinary lock on the member, with one token.
//
// It polls the members, and does not join their queues. It could get several of them there, and a member that it failed to
// give back would stay taken for its whole TTL.

// keepsOnlyMember reports whether the completed plan is that of dlock acquire --pool.
func (p Plan) keepsOnlyMember() bool { return p.member.Detached || p.member.Owner.Watched }

// KeepsOnlyMember reports whether Take gives up the slot of a pool once it has a member.
func (a *Acquisition) KeepsOnlyMember() bool { return a.plan.keepsOnlyMember() }

// waitingSlot returns the request for a slot that belongs to this process, as that of a run does. The order of the pool sees
// such a slot, and a waiter that is killed blocks it only for the default TTL.
func waitingSlot(req backend.Request, limits backend.Limits) backend.Request {
	self := owner.Self(backend.Run, nil, req.Owner.Reason)
	self.Command = req.Owner.Command
	self.Pool = req.Owner.Pool
	req.Owner = self
	req.Detached = false
	req.TTL = min(DefaultTTLFor(limits, req.Grace), limits.MaxTTL)
	return req
}

// dropSlot releases the slot of a run that has its member.
func (a *Acquisition) dropSlot(ctx context.Context, slot Lock) {
	a.noteUse(ctx, slot.Name)
	_ = slot.Release(ctx, nil) // otherwise it ends with its lease, and later runs pass it until then
}

// isMember reports whether h has taken the lock name as a member of a pool.
func isMember(name string, h backend.Holder) bool { return h.Owner.Pool != "" && h.Owner.Pool != name }

// ownMembers returns the holders for which dlock acquire --pool has taken a member, and under which this process runs.
func (a *Acquisition) ownMembers(holders []backend.Holder) []backend.Holder {
	return slices.DeleteFunc(slices.Clone(holders), func(h backend.Holder) bool {
		if h.Owner.Pool != a.name() || !acquire.Lendable(h) {
			return true
		}
		_, found := enclosing([]backend.Holder{h})
		return !found
	})
}

// reuseMember keeps the member of an outer dlock acquire --pool. It returns no lock if there is none.
func (a *Acquisition) reuseMember(ctx context.Context) ([]Lock, error) {
	own := a.ownMembers(a.viewPool(ctx, 0).holders)
	h, found := enclosing(own)
	if !found {
		return nil, nil
	}
	for _, other := range own { // parallel workers would all get the first
		if other.Token != h.Token && owner.SameProcess(other.Owner, h.Owner) {
			return nil, fmt.Errorf("%w: this script holds several members of the pool; name one with dlock run --token TOKEN MEMBER", backend.ErrInvalid)
		}
	}
	step := *a
	step.plan.Requests = []backend.Request{a.memberRequest(h.Member)}
	step.plan.Token = h.Token
	return step.borrow(ctx)
}
