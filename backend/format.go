package backend

import (
	"errors"
	"fmt"
)

// ErrNewerFormat means that a later release of dlock has stored the data. Such a lock never counts as free.
var ErrNewerFormat = errors.New("stored by a newer dlock")

// NewerFormat returns the error for stored data whose version is higher than known. What names the data, such as
// "the record". The error is also an ErrUnavailable that is not retried.
func NewerFormat(what string, version, known int) error {
	return &ServiceError{
		Msg:  fmt.Sprintf("%s has format %d, but this dlock knows only formats up to %d; upgrade dlock on this host", what, version, known),
		Kind: ErrUnavailable, Err: ErrNewerFormat, Final: true, Unchanged: true,
	}
}
