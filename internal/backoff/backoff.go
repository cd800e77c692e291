// Package backoff calculates the pauses between the tries of a loop.
package backoff

import "time"

// Pauses is a series of pauses, each twice as long as the one before, up to a limit.
type Pauses struct {
	next, longest time.Duration
}

// New returns pauses that begin with first and never exceed longest.
func New(first, longest time.Duration) *Pauses {
	return &Pauses{next: min(first, longest), longest: longest}
}

// Next returns the length of the next pause.
func (p *Pauses) Next() time.Duration {
	pause := p.next
	p.next = min(2*pause, p.longest)
	return pause
}
