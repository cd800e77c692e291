package record

import "time"

// Leave ends the run of a holder, and keeps its lock for tail.
//
// Deprecated: use [Record.Detach].
func (r *Record) Leave(now Time, token string, tail time.Duration) error {
	return r.Detach(now, token, tail, nil)
}

// Quit removes a waiter from the queue.
//
// Deprecated: use [Record.RemoveWaiter].
func (r *Record) Quit(token string) { r.RemoveWaiter(token) }
