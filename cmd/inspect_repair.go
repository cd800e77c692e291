package cmd

import (
	"context"
	"slices"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/status"
)

// lastList has the locks of a check's last inspection, including the records of the checks, which a report leaves out.
type lastList struct{ locks []backend.Status }

func (l *lastList) noting(inspect status.Inspector) status.Inspector {
	return func(ctx context.Context, names ...string) ([]backend.Status, error) {
		list, err := inspect(ctx, names...)
		l.locks = slices.Clone(list) // the caller edits the list
		return list, err
	}
}

// thenRepair lets a check end with the repair of the records that some servers lack. By then it has delivered its message and
// released its lock, so the repair delays no alarm of any host.
func (n notifier) thenRepair(check func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		undelivered := check(ctx)
		if n.jobs == nil || ctx.Err() != nil {
			return undelivered
		}
		if err := n.jobs.Repair(ctx, n.inspected.locks); err != nil && ctx.Err() == nil {
			cause, _ := n.cause(err)
			n.ui.Advise("", "a server still lacks the history of some jobs, so don't replace another one yet: %s", cause)
		}
		return undelivered
	}
}
