// Package damage has the error for a period that a service stores in a format of its own, and cannot read.
package damage

import (
	"errors"

	"github.com/dlock/dlock/backend"
)

// ErrPeriod means that the record beside a lock is damaged. Only Forget may remove it.
var ErrPeriod = errors.New("the run history is damaged")

// Period returns the error for the damaged period in a file, key or object. It is a final backend.ErrUnavailable.
func Period(where string) error {
	return &backend.ServiceError{
		Msg: ErrPeriod.Error() + " (" + where + "); remove it with dlock forget", Kind: backend.ErrUnavailable, Err: ErrPeriod, Final: true, Unchanged: true,
	}
}
