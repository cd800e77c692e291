// Package alarm tells a person what is new among the findings of dlock inspect --check. All hosts together send each message
// once. A fault may repeat a message, but never loses one.
package alarm

import (
	"context"
	"errors"
	"slices"

	"github.com/dlock/dlock/cmd/internal/show/status"
)

// Check is one call of dlock inspect --check --notify.
type Check struct {
	Service string // its name for people
	Host    Host
	Suggest status.Suggester

	// Shared is the memory in the lock service, or nil.
	Shared Store
	// Local are memories on this host. The first takes the place of Shared if that cannot be used. The others may have an
	// outage whose end is still to be told.
	Local []Store

	// Look checks the jobs. If it cannot, the result has that finding, and Jobs is nil. failure is why Shared cannot be used, or nil.
	Look    func(ctx context.Context, failure error) status.Checked
	Deliver func(ctx context.Context, message string) error
}

// Run delivers the news, if there is any. The error is that of Deliver or of ctx.
func (c Check) Run(ctx context.Context) error {
	shared, failure := open(ctx, c.Shared)
	defer shared.close()
	local := make([]*ledger, max(1, len(c.Local))) // nil where a memory is not in use
	defer func() {
		for _, l := range local {
			l.close()
		}
	}()
	for i, store := range c.Local {
		if (i == 0 && shared == nil) || hasAlarms(ctx, store) { // a healthy check leaves no files
			local[i], _ = open(ctx, store) // without it, messages repeat
		}
	}
	seen := c.Look(ctx, failure)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if shared != nil && seen.Jobs != nil {
		if err := c.tellShared(ctx, seen, shared, local); !errors.Is(err, errUnwritable) {
			return err
		}
	}
	if local[0] == nil && len(c.Local) > 0 {
		local[0], _ = open(ctx, c.Local[0])
	}
	if l := local[0]; l != nil {
		n, next := c.compare(seen, l, l.memory)
		next.Ahead = next.Ahead || len(n.ended) > 0 || n.restGrown < 0
		if err := c.tell(ctx, seen, n, l, next, local[1:]); !errors.Is(err, errUnwritable) {
			return err
		}
	}
	if n := (news{alarms: faultsOf(seen.Findings)}); !n.isEmpty() {
		return c.Deliver(ctx, c.message(n, seen.Jobs))
	}
	return nil
}

func (c Check) compare(seen status.Checked, l *ledger, old memory) (news, memory) {
	return sight{seen, c.Host, l.now}.compare(old)
}

// tellShared uses the memory of all hosts. That also takes over the alarms of jobs that this host has told without it.
func (c Check) tellShared(ctx context.Context, seen status.Checked, shared *ledger, local []*ledger) error {
	old := shared.memory
	if l := local[0]; l != nil {
		old = old.awaiting(slices.DeleteFunc(slices.Clone(l.memory.Open), entry.isOutage))
		old.Marked = old.Marked || l.memory.Ahead
	}
	n, next := c.compare(seen, shared, old)
	n.greeting = next.greet(shared.now)
	return c.tell(ctx, seen, n, shared, next, local)
}

var errUnwritable = errors.New("the memory cannot be written")

// tell delivers n, which changes the main memory to next. It adds the end of an outage that one of the others remembers.
// After errUnwritable, nothing was delivered.
func (c Check) tell(ctx context.Context, seen status.Checked, n news, main *ledger, next memory, others []*ledger) error {
	if !n.isEmpty() {
		swapped, err := main.store(ctx, main.memory.marked(next))
		if err != nil {
			return errUnwritable
		} else if !swapped {
			return nil // another check has gone on without the lock, and tells the news
		}
	}
	// From here on, a write that fails only repeats a message.
	after := map[*ledger]memory{}
	for _, l := range others {
		if l == nil || seen.Jobs == nil {
			continue
		}
		var over news
		over, after[l] = c.compare(status.Checked{}, l, l.memory.onlyOutage())
		if len(over.ended) > 0 {
			n.ended = append(over.ended, n.ended...)
			_, _ = l.store(ctx, l.memory.marked(memory{}))
		}
	}
	if !n.isEmpty() {
		if err := c.Deliver(ctx, c.message(n, seen.Jobs)); err != nil {
			return err
		}
	}
	_, _ = main.store(ctx, next)
	for l, m := range after {
		_, _ = l.store(ctx, m)
	}
	return nil
}
