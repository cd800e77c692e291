package retry

import "time"

// This file calculates the pauses between the tries of a loop.

// Backoff is a series of pauses, each twice as long as the one before, up to a limit.
type Backoff struct {
	next, longest time.Duration
}

// NewBackoff returns pauses that begin with first and never exceed longest.
func NewBackoff(first, longest time.Duration) *Backoff {
	return &Backoff{next: min(first, longest), longest: longest}
}

// Next returns the length of the next pause.
func (p *Backoff) Next() time.Duration {
	pause := p.next
	p.next = min(2*pause, p.longest)
	return pause
}
