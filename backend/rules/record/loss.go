package record

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlock/dlock/backend"
)

// explainLoss adds the server and the cause to an ErrLost of the holder with this token. The record r comes from s.
func (e *Engine) explainLoss(err error, token string, r *Record, s *snapshot) error {
	if !errors.Is(err, backend.ErrLost) {
		return err
	}
	cause := "the lease has ended, or somebody has released the lock"
	switch {
	case s.Text == nil:
		cause = "the record of the lock is gone"
	case slices.ContainsFunc(s.holders, func(h Holder) bool { return h.Token == token }):
		cause = "the lease has ended"
	case len(r.Holders) > 0 && r.Holders[0].Mode.Kind == backend.Exclusive:
		cause = "another holder has the lock now"
	}
	return fmt.Errorf("%w on %s: %s", backend.ErrLost, e.limits().Address, cause)
}
