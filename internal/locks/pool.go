package locks

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/contend"
	"github.com/dlock/dlock/internal/held"
	"github.com/dlock/dlock/internal/locks/acquire"
	"github.com/dlock/dlock/internal/locks/owner"
	"github.com/dlock/dlock/internal/locks/schedule"
)

// takeMember takes the first free member of the pool, for a run that holds its slot. The slots only keep the queue. Each
// member is an exclusive lock, and may be busy all the same: after a crash, or because somebody has taken it by its name.
func (a *Attempt) takeMember(ctx context.Context, taken []Lock) (Lock, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	slot := a.plan.Requests[0]
	for _, l := range taken {
		defer context.AfterFunc(l.Context(), func() {
			cancel(&acquire.LockError{Request: slot, Err: &held.EarlyLossError{Err: context.Cause(l.Context())}})
		})()
	}
	// A run that ends frees its slot and its member at the same time, so the first pause is short.
	const firstPause, worthALine = 5 * time.Millisecond, 500 * time.Millisecond
	told := false
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		l, err := a.tryMembers(ctx)
		busy, isBusy := errors.AsType[*backend.BusyError](err)
		switch over := a.waitIsOver(); {
		case !isBusy && !backend.Retryable(err):
			return l, err
		case isBusy && over:
			return l, &acquire.LockError{Request: slot, Err: &acquire.TimeoutError{Busy: busy}}
		case over, slot.NoWait:
			return l, &acquire.LockError{Request: slot, Err: err}
		case isBusy && pause == lastPause && a.blocksOneOf(ctx, busy.Holders):
			return l, acquire.ErrStartOver
		case isBusy && !told && pause >= worthALine:
			told = true
			a.plan.Waiting.ProgressOf(slot.Name).Waiting(backend.Wait{Holders: busy.Holders})
		}
		if err := contend.Sleep(ctx, pause); err != nil {
			return l, err
		}
	}
}

// blocksOneOf reports whether one of these holders of members waits for a lock of this run. The order of names does not
// prevent that, since the member comes last.
func (a *Attempt) blocksOneOf(ctx context.Context, holders []backend.Holder) bool {
	holders = slices.DeleteFunc(slices.Clone(holders), func(h backend.Holder) bool {
		return h.Owner.Pool != "" || h.Owner.Kind == backend.Detached // it waits for nothing more
	})
	if len(holders) == 0 {
		return false
	}
	var names []string
	for _, req := range a.plan.Requests {
		names = append(names, req.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, acquire.AnswerLimit)
	defer cancel()
	list, _ := a.service.inspect(ctx, names...) // the next round looks again
	for _, st := range list {
		for _, w := range st.Waiters {
			if slices.ContainsFunc(holders, func(h backend.Holder) bool {
				return h.Owner.Host == w.Owner.Host && owner.SameProcess(h.Owner, w.Owner)
			}) {
				return true
			}
		}
	}
	return false
}

// tryMembers asks for each member once. If all are busy, the *backend.BusyError has all their holders.
func (a *Attempt) tryMembers(ctx context.Context) (Lock, error) {
	all := &backend.BusyError{}
	for _, name := range a.freeFirst(ctx) {
		req := a.plan.Requests[0]
		req.Name = name
		req.Mode = backend.Mode{Kind: backend.Exclusive}
		req.NoWait = true
		options := acquire.Options{Progress: a.plan.Waiting.Progress, Outage: a.plan.Waiting.Outage}
		taken, err := acquire.Ask(a.service.b, []backend.Request{req}, options).Take(ctx)
		if busy, ok := errors.AsType[*backend.BusyError](err); ok {
			all.Holders = append(all.Holders, busy.Holders...)
			continue
		} else if err != nil {
			return Lock{}, err
		}
		l := Lock{Lock: taken[0], Name: name, Mode: req.Mode, MinHold: a.plan.MinHold, Member: true}
		l.Schedule, _ = schedule.Ask(a.service.b, req, a.plan.Command, schedule.Options{}) // fails only with a period
		return l, nil
	}
	return Lock{}, all
}

// freeFirst returns the members, with those that look busy at the end. That saves requests in a large pool.
func (a *Attempt) freeFirst(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, acquire.AnswerLimit)
	defer cancel()
	list, _ := a.service.inspect(ctx, a.plan.Pool...)
	var free, busy []string
	for _, name := range a.plan.Pool {
		if slices.ContainsFunc(list, func(s backend.Status) bool { return s.Name == name && len(s.Holders) > 0 }) {
			busy = append(busy, name)
		} else {
			free = append(free, name)
		}
	}
	return append(free, busy...)
}

// nameMembers sets Holder.Member for the slots of pools. A slot is taken before its member is known, so only the member's
// lock shows its holder. complete says that list has all locks. Otherwise they are read, but only if list has a pool.
func (s *Service) nameMembers(ctx context.Context, list []backend.Status, complete bool) {
	var slots []*backend.Holder
	for _, st := range list {
		for i, h := range st.Holders {
			if h.Owner.Pool == st.Name {
				slots = append(slots, &st.Holders[i])
			}
		}
	}
	if len(slots) == 0 {
		return
	}
	if !complete {
		list, _ = s.inspect(ctx) // the slots are worth showing without their members
	}
	for _, st := range list {
		if len(st.Holders) != 1 || st.Holders[0].Owner.Pool == st.Name {
			continue
		}
		member := st.Holders[0].Owner
		for _, slot := range slots {
			if slot.Owner.Pool == member.Pool && slot.Owner.Host == member.Host && owner.SameProcess(slot.Owner, member) {
				slot.Member = st.Name
			}
		}
	}
}
