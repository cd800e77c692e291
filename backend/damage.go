package backend

import (
	"errors"
)

// This file has the error for a period that a service stores in a format of its own, and cannot read.

// ErrDamagedPeriod means that the record beside a lock is damaged. Only Forget may remove it.
var ErrDamagedPeriod = errors.New("the run history is damaged")

// DamagedPeriod returns the error for the damaged period in a file, key or object. It is a final ErrUnavailable.
func DamagedPeriod(where string) error {
	return &ServiceError{
		Msg: ErrDamagedPeriod.Error() + " (" + where + "); remove it with dlock forget", Kind: ErrUnavailable, Err: ErrDamagedPeriod, Final: true, Unchanged: true,
	}
}
