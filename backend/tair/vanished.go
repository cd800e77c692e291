package tair

import (
	"context"
	"errors"
	"strconv"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/rules/record"
)

// witness tells a lock that the server has lost from one that was released.
type witness struct {
	rediscommon.Witness
	key    string
	number int // that the server has stored, or 0
}

// commands returns the commands that raise the number, and read it. They must follow those that read the lock. After an
// unanswered try, the number is already raised.
func (w *witness) commands() [][]any {
	if w.number == 0 {
		return nil
	}
	return [][]any{swap(w.key, strconv.Itoa(w.number), strconv.Itoa(w.number+1), rediscommon.WitnessTTL), {"GET", w.key}}
}

// vanished reads the last reply to commands, and reports whether the waiter must honour a lost lease.
func (w *witness) vanished(reply string) bool {
	if w.number == 0 {
		return false
	}
	if reply == strconv.Itoa(w.number+1) {
		w.number++
		return false
	}
	if w.Lost(); w.Lease() == 0 {
		w.number = 0
	}
	return w.number > 0
}

// observe notes the holder of a busy lock. The first time, it stores the witness.
func (c *acquisition) observe(ctx context.Context, s *state) error {
	w, ttl := &c.witness, s.left
	for _, h := range s.record.Holders {
		ttl = max(ttl, h.TTL)
	}
	if w.Stored(max(ttl, 0)); w.number > 0 {
		return nil
	}
	first := int(s.now) // differs from the numbers that a restore may bring back
	replies, err := c.b.do(ctx, []any{"SET", w.key, first, "PX", rediscommon.WitnessTTL.Milliseconds()}, []any{"PTTL", c.keys.record})
	const noKey = -2
	recordIsGone := replies.Number(1) == noKey
	w.number = first
	if s.stored != "" && recordIsGone {
		w.number++ // the data were lost just before, so the next try must not find its number
	}
	return err
}

// cover keeps the lock busy in place of the lost lease, if no other holder has it.
func (c *acquisition) cover(ctx context.Context, s *state) error {
	ttl := c.witness.Lease()
	if s.token == rediscommon.Placeholder {
		ttl = max(ttl, s.left)
	} else if s.token != c.req.Token {
		return nil
	}
	err := c.b.compare(ctx, "CAS", c.keys.lock, s.value, rediscommon.Placeholder, "PX", max(rediscommon.Millis(ttl), 1))
	if err == nil {
		c.witness.number = 0
		err = c.b.change(ctx, c.keys, nil, func(now *state) error {
			if s = now; s.token != rediscommon.Placeholder {
				return backend.ErrLost
			}
			_, err := c.enter(s, record.Claim{Token: s.token, Mode: c.req.Mode, Owner: rediscommon.PlaceholderOwner, TTL: ttl})
			return err
		})
	}
	if err == nil {
		err = c.observe(ctx, s)
	}
	if errors.Is(err, backend.ErrLost) {
		return nil
	}
	return err
}
