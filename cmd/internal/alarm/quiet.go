package alarm

import (
	"bytes"
	"context"
	"slices"
)

// endsQuietly completes a check without the lock, if it has nothing to send and would change no memory. After anything
// else, including an error, the check has to take the lock and look again.
func (c Check) endsQuietly(ctx context.Context) bool {
	if c.Shared == nil || slices.ContainsFunc(c.Local, func(s Store) bool { return hasAlarms(ctx, s) }) {
		return false
	}
	stored, err := c.Shared.Peek(ctx)
	if err != nil {
		return false
	}
	now := seconds(stored.Now.Unix())
	old := decode(stored.Text, now)
	if old.Greeted == 0 || old.Marked {
		return false
	}
	seen := c.Look(ctx, nil)
	n, next := c.compare(seen, now, old)
	if seen.Jobs == nil || !n.isEmpty() || !bytes.Equal(next.encode(), stored.Text) {
		return false
	}
	// The write keeps the memory from expiring, and notices a service on which no job could start.
	return c.Shared.Rewrite(ctx, stored) == nil
}
