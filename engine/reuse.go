package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/keeper"
	"github.com/dlock/dlock/engine/owner"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// ErrNotInJob means that a process does not run under the dlock run that holds a lock.
var ErrNotInJob = errors.New("does not run under the dlock that holds this lock")

// reuse keeps the lock if a dlock that started this process holds it. Otherwise it returns no lock. The error is an
// *acquire.ParentError if the lock is held in a mode that allows less than the request asks for.
func (a *Acquisition) reuse(ctx context.Context) ([]Lock, error) {
	switch hold, _, err := a.outer(ctx); {
	case err != nil:
		return nil, err
	case hold != nil:
		return a.keepUnowned(ctx, hold, a.plan.Requests[0].Mode)
	case len(a.plan.Pool) > 0:
		return a.reuseMember(ctx)
	}
	return nil, nil
}

// JoinOuter makes an outer dlock keep its lock for a script and its subshells too, which then need no keeper. It returns
// a grant with an inner token, and the outer holder, or nil if there is none. The errors are ErrLost, ErrNotInJob, and those of a
// reentrant Take.
func (a *Acquisition) JoinOuter(ctx context.Context, script proc.Process, subshells []proc.Process) (backend.Grant, *backend.Holder, error) {
	hold, h, err := a.outer(ctx)
	if hold == nil || err != nil {
		return backend.Grant{}, nil, err
	}
	if step, ok := hold.(stepHold); ok {
		withdrawStep(ctx, step.step) // this process is about to end. The outer step stands for the script
	}
	if acquire.OnlyJobHolds(h.Token) { // there is no outer step
		return backend.Grant{}, nil, &acquire.ParentError{Holder: h}
	}
	grant := hold.Grant()
	grant.Token = innerToken(h.Token)
	if err := a.storeToken(ctx, backend.Holder{Token: grant.Token, Mode: h.Mode}); err != nil {
		return backend.Grant{}, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, retry.LongTimeout)
	defer cancel()
	for _, p := range joiners(h, script, subshells) {
		err = cmp.Or(err, keeper.Join(ctx, h.Token, p.PID))
	}
	switch {
	case err != nil && !errors.Is(err, keeper.ErrNotFound):
		err = &backend.ServiceError{Msg: err.Error(), Kind: backend.ErrLost, Err: err}
	case err != nil && !owner.SameJob(script.PID): // a dlock run waits for all processes of its job, and for no others
		err = ErrNotInJob
	default:
		err = nil
	}
	return grant, &h, err
}

// joiners returns the processes for which h must keep its lock. subshells begins with the innermost. If h is one of them, such as
// a worker with its own PID, the lock must still end with that subshell, since the script may wait for other workers.
func joiners(h backend.Holder, script proc.Process, subshells []proc.Process) []proc.Process {
	isHolder := func(p proc.Process) bool { return h.Owner.Watched && p.PID == h.Owner.PID }
	if i := slices.IndexFunc(subshells, isHolder); i >= 0 {
		return subshells[:i+1]
	}
	return append([]proc.Process{script}, subshells...)
}

// outer returns the hold of an enclosing dlock, or nil.
func (a *Acquisition) outer(ctx context.Context) (backend.Hold, backend.Holder, error) {
	s, req := a.service, a.plan.Requests[0]
	st, err := s.statusWith(backend.WithPrecheck(ctx), a.looking(), req.Name)
	if err = cmp.Or(err, st.Err); err != nil {
		return nil, backend.Holder{}, err
	}
	h, found := enclosing(st.Holders)
	if !found || h.Owner.MinHold {
		return nil, h, nil
	}
	if !h.Mode.Covers(req.Mode) {
		return nil, h, &acquire.ParentError{Holder: h}
	}
	hold, err := a.shareNested(ctx, h, st.Period)
	if errors.Is(err, backend.ErrRunning) || errors.Is(err, backend.ErrLost) {
		return nil, h, nil
	}
	return hold, h, err
}

// shareNested is like share, but also accepts a dlock run, or a keeper whose socket is in another network namespace. These
// stop only their descendants, so the error stays ErrRunning for other processes.
func (a *Acquisition) shareNested(ctx context.Context, h backend.Holder, seen *backend.PeriodRecord) (backend.Hold, error) {
	hold, err := a.share(ctx, h, seen)
	if !errors.Is(err, backend.ErrRunning) {
		return hold, err
	}
	if _, isParent := owner.Parent([]backend.Holder{h}); !isParent {
		return nil, err
	}
	every := a.service.Limits().Pace(cmp.Or(a.plan.Requests[0].TTL, DefaultTTL))
	return a.service.newOuterHold(a.name(), h, every), nil
}

// enclosing finds the holder under whose lock this process runs.
func enclosing(holders []backend.Holder) (backend.Holder, bool) {
	if h, found := owner.Enclosing(holders, os.Getpid()); found {
		return h, true
	}
	return acquire.Inherited(holders)
}

// outerHold is a lock that another dlock of this host keeps. That dlock also stops this process in time.
type outerHold struct {
	service *Service
	name    string
	grant   backend.Grant
}

func (s *Service) newOuterHold(name string, h backend.Holder, every time.Duration) *outerHold {
	return &outerHold{s, name, backend.Grant{Token: h.Token, Fence: h.Fence, Lease: backend.Lease{Sent: boottime.Now(), Every: every}}}
}

// Grant returns the token of the outer run.
func (h *outerHold) Grant() backend.Grant { return h.grant }

// Renew checks that the outer run still holds the lock, and leaves the renewal to it.
func (h *outerHold) Renew(ctx context.Context) (backend.Lease, error) {
	lease := h.grant.Lease
	lease.Sent = boottime.Now()
	_, err := h.service.holderOf(ctx, h.name, h.grant.Token)
	if errors.Is(err, backend.ErrLost) {
		err = fmt.Errorf("%w by the outer dlock", err)
	}
	return lease, err
}

// Release does nothing: the outer run releases the lock.
func (h *outerHold) Release(context.Context, *backend.Result) error { return nil }
