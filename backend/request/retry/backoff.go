package retry

import "time"

// Backoff is a series of pauses, each twice as long as the one before, up to a limit.
type Backoff struct {
	next, longest time.Duration
}

// NewBackoff returns pauses that begin with first and never exceed longest.
func NewBackoff(first, longest time.Duration) *Backoff {
	return &Backoff{next: min(first, longest), longest: longest}
}

// Pauses returns the pauses between the attempts while a service doesn't work.
func Pauses() *Backoff { return NewBackoff(firstPause, lastPause) }

// Next returns the length of the next pause.
func (b *Backoff) Next() time.Duration {
	pause := b.next
	b.next = min(2*pause, b.longest)
	return pause
}
