package engine

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/schedule"
)

// copiesPerClient hides the round trips to a distant service. Each client still limits its own connections.
const copiesPerClient = 12

// Copied is the outcome of copying one history.
type Copied struct {
	Name    string
	Changed bool
	Err     error
}

// Transfer stores histories in another service.
type Transfer struct {
	To     *Service
	Extra  []*Service       // more clients of that service, for speed. Their work goes back to To if they fail
	Clock  func() time.Time // of the service that has listed the histories
	Report func(Copied)     // gets the outcome for each lock, one at a time

	reporting sync.Mutex
}

// Run copies the histories. An error that concerns the whole service ends it, and is returned instead of reported.
func (t *Transfer) Run(ctx context.Context, histories []*schedule.History) error {
	if len(histories) == 0 {
		return nil
	}
	// The first goes alone, since many failed logins can lock an account.
	if err := t.copy(ctx, t.To, histories[0]); err != nil {
		return err
	}
	queue := make(chan *schedule.History, len(histories))
	for _, h := range histories[1:] {
		queue <- h
	}
	var extra sync.WaitGroup
	extraCtx, stopExtra := context.WithCancel(ctx)
	for _, client := range t.Extra {
		extra.Go(func() { _ = t.drain(extraCtx, client, queue) }) // the account may allow no more connections
	}
	defer extra.Wait()
	defer stopExtra()
	if err := t.drain(ctx, t.To, queue); err != nil {
		return err
	}
	extra.Wait()
	return t.drain(ctx, t.To, queue)
}

// drain copies through one client until the queue is empty. After an error, it puts the unfinished histories back.
func (t *Transfer) drain(ctx context.Context, client *Service, queue chan *schedule.History) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var workers sync.WaitGroup
	for range copiesPerClient {
		workers.Go(func() {
			for ctx.Err() == nil {
				select {
				case h := <-queue:
					if err := t.copy(ctx, client, h); err != nil {
						queue <- h
						stop(err)
					}
				default:
					return
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}

func (t *Transfer) copy(ctx context.Context, client *Service, h *schedule.History) error {
	changed, err := h.CopyTo(ctx, schedule.StoreOf(client.b), t.Clock, client.Limits().Outage)
	if err != nil && !concernsOneLock(err) {
		return err
	}
	t.reporting.Lock()
	defer t.reporting.Unlock()
	t.Report(Copied{h.Name, changed, err})
	return nil
}

// concernsOneLock reports whether an error comes from a lock's own name, record or files.
func concernsOneLock(err error) bool {
	kinds := []error{backend.ErrDamagedPeriod, backend.ErrNewerFormat, backend.ErrInvalid, fs.ErrPermission}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}
