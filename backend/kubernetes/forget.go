package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/backend/rules/record"
)

// dateMargin is how much two clients may disagree about the clock of one server, see record.HTTPTime.
const dateMargin = 2 * time.Second

var errHeld = fmt.Errorf("%w: somebody holds the lock", backend.ErrInvalid)

// Forget deletes the Lease of a free lock. A new Lease takes its first fencing token from the clock. So the Lease stays,
// with only its fencing token, if that is far ahead of the clock. It also stays if this user may not delete it.
func (b *Backend) Forget(ctx context.Context, name string) error {
	s, err := b.inspect(ctx, name)
	switch {
	case err != nil:
		return err
	case s.Spec.Holder != "":
		return errHeld
	case s.Metadata.Annotations[annotation] == "": // it does not exist, or belongs to another program
		return nil
	}
	if ahead := record.Time(s.Fence).Add(dateMargin).Sub(s.now); ahead <= 2*dateMargin {
		if err := retry.Sleep(ctx, ahead); err != nil {
			return err
		}
		if err := b.remove(ctx, s.Metadata); code(err) != http.StatusForbidden {
			return err
		}
	}
	s.Last = nil
	s.setPeriod(nil)
	if _, err = b.store(ctx, s); code(err) == http.StatusConflict {
		return errHeld
	}
	return err
}

// remove deletes a Lease if nobody has changed it.
func (b *Backend) remove(ctx context.Context, m metadata) error {
	unchanged := map[string]any{"preconditions": map[string]string{"uid": m.UID, "resourceVersion": m.Version}}
	err := b.request(ctx, http.MethodDelete, b.path(m.Name), unchanged, new(any))
	switch code(err) {
	case http.StatusConflict:
		return errHeld
	case http.StatusNotFound:
		return nil
	}
	return err
}
