package contend

import (
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// LastSeen is a waiter's memory of the holders. A lock that vanishes from its service was not released: the holders'
// commands run until they notice the loss. The zero value has seen nothing.
type LastSeen struct {
	holders []backend.Holder
	ttl     time.Duration
	until   boottime.Instant
}

// Held notes the current holders, and the longest TTL among them if the service knows it.
func (s *LastSeen) Held(holders []backend.Holder, ttl time.Duration) {
	for _, h := range holders {
		ttl = max(ttl, h.Left)
	}
	s.holders, s.ttl = holders, ttl
}

// MayHold notes, until the next Held, the TTL of a waiter that may become a holder unseen.
func (s *LastSeen) MayHold(ttl time.Duration) { s.ttl = max(s.ttl, min(ttl, backend.MaxTTL)) }

// Vanished notes that the service has lost the lock, or has gone back to an earlier state. A holder may have renewed
// its lease just before, so a whole TTL counts from now. Without another Held, a second call changes nothing.
func (s *LastSeen) Vanished() {
	s.until, s.ttl = max(s.until, boottime.Now().Add(s.ttl)), 0
}

// Left returns how long the waiter must not take the lock.
func (s *LastSeen) Left() time.Duration { return max(0, s.until.Sub(boottime.Now())) }

// Busy returns a *backend.BusyError as long as the waiter must not take the lock, and then nil.
func (s *LastSeen) Busy() error {
	if s.Left() == 0 {
		return nil
	}
	return &backend.BusyError{Holders: s.holders}
}
