package alarm

import (
	"context"
	"encoding/json"

	"github.com/dlock/dlock/cmd/internal/monitor/verdict"
	"github.com/dlock/dlock/engine/schedule"
)

// Before a host stores a changed roster, it advances its counter on the lock service, and notes the result in that roster. So a
// lower counter proves that the service has lost data, and the roster says what. A missing job alone proves nothing, since someone
// may have forgotten it.
//
// A check reads the roster, then the mark, then the jobs, and advances last. In any other order, a second check on the same host
// could make the mark seem old, or a loss during the check would be covered up.

// Marks is the engine.AlarmStore of the shared memory.
type Marks interface {
	Advance(ctx context.Context, read schedule.Mark, last schedule.Tally, toldLoss bool) (schedule.Tally, error)
}

// witness is this host's roster as a check has found it. Without one, a check tells no loss, so its errors don't count. Its methods accept nil.
type witness struct {
	roster
	text json.RawMessage
}

// readRoster takes a missing or damaged roster for an empty one.
func (c Check) readRoster(ctx context.Context) *witness {
	if c.Roster == nil {
		return nil
	}
	stored, err := c.Roster.Peek(ctx)
	if err != nil {
		return nil
	}
	w := &witness{text: stored.Text}
	if json.Unmarshal(stored.Text, &w.roster) != nil {
		w.roster = roster{}
	}
	return w
}

func (w *witness) provesLoss(mark schedule.Mark) bool { return w != nil && mark.Lacks(w.Tally) }

// noteRoster writes only if something has changed. It needs a check that has had nothing to tell or has told it, so that an
// undelivered loss stays provable. After a told loss, the other hosts silently replace their rosters.
func (c Check) noteRoster(ctx context.Context, w *witness, mark schedule.Mark, seen verdict.Checked, told loss) {
	if w == nil {
		return
	}
	next, last := rosterOf(seen), w.Tally
	if next.Digest == w.Digest && !mark.Lacks(last) && mark.Told == last.Told {
		return
	}
	var err error
	if next.Tally, err = c.Marks.Advance(ctx, mark, last, !told.isEmpty()); err == nil {
		text, _ := json.Marshal(next) // numbers and strings cannot fail
		_, _ = c.Roster.Swap(ctx, w.text, text)
	}
}
