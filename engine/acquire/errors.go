package acquire

import (
	"errors"

	"github.com/dlock/dlock/backend"
)

// ErrStartOver means that a run has given its locks back, and must ask for them again.
var ErrStartOver = errors.New("the locks must be taken again")

// LockError says which lock was not acquired. Err is an error of this file, a *backend.BusyError, a
// *held.EarlyLossError, or an error of the service.
type LockError struct {
	Request backend.Request
	Err     error
}

// Error returns the reason.
func (e *LockError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *LockError) Unwrap() error { return e.Err }

// ParentError means that a dlock that started this process keeps the lock, so waiting would never end.
type ParentError struct{ Holder backend.Holder }

// Error returns a short text. The caller knows what to do instead.
func (*ParentError) Error() string { return "a parent process already holds this lock" }

// TimeoutError means that the lock was still busy at the end of Options.Wait.
type TimeoutError struct{ Busy *backend.BusyError }

// Error returns a short text. The caller prints the holders.
func (*TimeoutError) Error() string { return "not acquired in time" }

// QueueFullError means that Options.MaxWaiters others already wait for the lock.
type QueueFullError struct{ Busy *backend.BusyError }

// Error returns a short text. The caller prints the holders.
func (*QueueFullError) Error() string { return "too many others are already waiting" }

// ReplacedError means that a newer run with --replace or --supersede came before this one started.
type ReplacedError struct {
	By backend.Owner // zero if it has already ended
}

// Error returns a short text. The caller prints the newer run.
func (*ReplacedError) Error() string { return "replaced by a newer run" }
