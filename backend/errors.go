package backend

import (
	"context"
	"errors"
	"fmt"
	"net"
)

// The errors of all services. Services wrap them and add details. The command line maps them
// to exit codes.
var (
	// ErrLost means that the token does not hold the lock, or no longer does.
	ErrLost = errors.New("no longer held")
	// ErrRevoked means that somebody used dlock release --force or dlock run --replace on this holder.
	ErrRevoked = errors.New("revoked by release --force or --replace")
	// ErrRunning means that the token belongs to a dlock run, or to a script with dlock acquire --pid.
	ErrRunning = errors.New("this lock belongs to a running process, and ends with it")
	// ErrUnavailable means that the service does not answer or does not work.
	ErrUnavailable = errors.New("lock service unavailable")
	// ErrNoAnswer is an ErrUnavailable without any answer from the service. After a cancelled
	// request, the service may just have been too slow.
	ErrNoAnswer = fmt.Errorf("%w: no answer", ErrUnavailable)
	// ErrClosed means that Close was called on the Backend. Another request cannot succeed.
	ErrClosed = errors.New("the connection to the lock service was closed by this program")
	// ErrDenied means that the service refuses this user.
	ErrDenied = errors.New("permission denied")
	// ErrInvalid means a bad name, URL or option, or a number of slots that differs from that
	// of the current holders.
	ErrInvalid = errors.New("invalid")
	// ErrUnsupported means that this service lacks a feature.
	ErrUnsupported = errors.New("not supported")
)

// BusyError means that another holder has the lock.
type BusyError struct {
	Holders []Holder
	Ahead   int // number of waiters
}

// Error returns "busy". The caller prints the holders.
func (*BusyError) Error() string { return "busy" }

// OtherSlots returns the error for a request that asks for another number of slots than the holders.
func OtherSlots(wanted, now int) error { return otherSlotsError{wanted, now} }

type otherSlotsError struct{ wanted, now int }

func (e otherSlotsError) Error() string {
	return fmt.Sprintf("%v: %d slots asked for, but the lock has %d now", ErrInvalid, e.wanted, e.now)
}

func (otherSlotsError) Unwrap() error { return ErrInvalid }

// CurrentSlots returns the holders' number, for the hint of the command line.
func (e otherSlotsError) CurrentSlots() int { return e.now }

// ServiceError is an error of a lock service, in words that contain no secret.
type ServiceError struct {
	Msg       string
	Kind      error // one of the errors above
	Err       error // what the client library reported
	Final     bool  // another request cannot succeed either
	Unchanged bool  // the service refused the request before it changed anything
}

// Error returns the words.
func (e *ServiceError) Error() string { return e.Msg }

// Unwrap returns the kind and the library's error.
func (e *ServiceError) Unwrap() []error { return []error{e.Kind, e.Err} }

// NetworkError returns the error for a request that failed with err before the service answered. The address must
// contain no secret.
func NetworkError(address string, err error) *ServiceError {
	e := &ServiceError{Msg: fmt.Sprintf("%s: %v", address, err), Kind: ErrUnavailable, Err: err}
	dns, isDNS := errors.AsType[*net.DNSError](err)
	network, isNetwork := errors.AsType[net.Error](err)
	switch {
	case isDNS:
		e.Msg = fmt.Sprintf("%s: the host name %s cannot be resolved", address, dns.Name)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), isNetwork && network.Timeout():
		e.Msg, e.Kind = address+" does not answer", ErrNoAnswer
	}
	return e
}

// Retryable reports whether another request may succeed.
func Retryable(err error) bool {
	e, ok := errors.AsType[*ServiceError](err)
	return errors.Is(err, ErrUnavailable) && !(ok && e.Final)
}

// Unchanged reports whether a request that failed with err certainly changed nothing. An error
// from the middle of a script or of a transaction does not prove that.
func Unchanged(err error) bool {
	e, ok := errors.AsType[*ServiceError](err)
	return ok && e.Unchanged
}

// Failures remembers, over the tries of one request, why the lock service does not work.
type Failures struct {
	Tell func(error) // Request.Failed
	last error
}

// Add notes the error of a try that failed, and returns the error to show: what the service
// answered last, if err only says that no answer came.
func (f *Failures) Add(err error) error {
	if f.last == nil || !errors.Is(err, ErrNoAnswer) {
		f.last = err
	}
	if f.Tell != nil {
		f.Tell(f.last)
	}
	return f.last
}

// End notes that the service works.
func (f *Failures) End() {
	if f.last != nil && f.Tell != nil {
		f.Tell(nil)
	}
	f.last = nil
}
