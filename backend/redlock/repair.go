package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dlock/dlock/backend/internal/rediscommon"
)

// A server that was replaced, or was down, lacks the periods that were stored meanwhile. After a few such servers, a period
// would be gone although a majority has always worked. So a check copies it to them.
//
// The copy repeats the last accept with its ballot and ID. To Paxos that's a message that arrives late, so it replaces no newer
// value and conflicts with no swap. A swap with the same text would be unsafe: if an empty majority answers first, its nothing wins.

// repairFor returns backend.PeriodRecord.Keep for what the servers have just shown of a lock, or nil if they agree. It only
// asks servers that have answered, so a silent one doesn't delay it.
func (b *Backend) repairFor(name string, shown []answer[period]) func(context.Context, bool) error {
	source := slices.MaxFunc(shown, func(a, b answer[period]) int { return cmp.Compare(a.value.ballot, b.value.ballot) })
	behind := slices.DeleteFunc(slices.Clone(shown), func(a answer[period]) bool {
		return a.value.id == source.value.id || a.value.ballot == source.value.ballot
	})
	if len(behind) == 0 {
		return nil
	}
	seen := time.Now()
	return func(ctx context.Context, _ bool) error {
		c, err := b.client(name, claim{})
		if err != nil {
			return err
		}
		elapsed := time.Since(seen)
		reply, err := source.run(ctx, c.keys, "export") // again, since the lock may have been forgotten
		p, left := parsePeriod(reply.List(1)), reply.Number(2)
		if err != nil || p.text == "" {
			return err
		}
		var errs []error
		for _, a := range behind {
			exportedAt := a.value.micros + elapsed.Microseconds() // on that server's clock, and rather too early
			_, err := a.run(ctx, append(c.keys, c.forgottenKey()), "import", name, p.ballot, p.id, p.text, left, exportedAt)
			if !errors.Is(err, errBusy) { // something newer has happened there
				errs = append(errs, err)
			}
		}
		return cmp.Or(errs...)
	}
}

// forgottenKey returns FORGOTTEN of lua/period.lua.
func (c client) forgottenKey() string { return rediscommon.SideKey(c.keys[keyMeta], "d:forgotten") }
