package engine

import (
	"context"

	"github.com/dlock/dlock/engine/schedule"
)

// SkipError means that a start with --cron has taken no lock, because its period has had its run.
type SkipError struct{ By *schedule.Skip }

// Error returns a short text. The caller prints the run.
func (*SkipError) Error() string { return "the job already ran in this period" }

// readsFirst reports whether the record alone may tell a start to skip its job.
func (p Plan) readsFirst() bool { return p.Schedule.Period.IsCron() && !p.LockToSkip }

// avoidsQueue reports whether a start also watches the record while another one has the lock.
func (p Plan) avoidsQueue() bool {
	first := p.Requests[0]
	return p.readsFirst() && first.NoWait && !first.Owner.Ordered
}

// skipWithoutLock returns a *SkipError or nil.
func (a *Acquisition) skipWithoutLock(ctx context.Context) error {
	if !a.plan.readsFirst() {
		return nil
	}
	if by := a.jobs[0].SkipWithoutLock(ctx, a.plan.avoidsQueue()); by != nil {
		return &SkipError{by}
	}
	return nil
}
