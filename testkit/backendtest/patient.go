package backendtest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
)

// patiently outlasts an outage of Patience, like the requests of Request. It is for calls that may be repeated, as dlock does.
func patiently[T any](ctx context.Context, call func() (T, error)) (result T, err error) {
	Poll(Patience, func() bool {
		result, err = call()
		return ctx.Err() != nil || !backend.Retryable(err)
	})
	return result, err
}

func inspectPatiently(ctx context.Context, b backend.Backend, names ...string) ([]backend.Status, error) {
	return patiently(ctx, func() ([]backend.Status, error) { return b.Inspect(ctx, names...) })
}

func renewPatiently(t testing.TB, h backend.Hold) (backend.Lease, error) {
	return patiently(t.Context(), func() (backend.Lease, error) { return h.Renew(t.Context()) })
}

func attachPatiently(t testing.TB, b backend.Backend, name, token string, ttl time.Duration) (backend.Hold, error) {
	return patiently(t.Context(), func() (backend.Hold, error) { return b.Attach(t.Context(), name, token, ttl) })
}

func loadPatiently(t testing.TB, s backend.PeriodStore, name string) (backend.PeriodRecord, error) {
	return patiently(t.Context(), func() (backend.PeriodRecord, error) { return s.LoadPeriod(t.Context(), name) })
}

func forgetPatiently(t testing.TB, f backend.Forgetter, name string) error {
	_, err := patiently(t.Context(), func() (any, error) { return nil, f.Forget(t.Context(), name) })
	return err
}

func revokePatiently(ctx context.Context, b backend.Backend, name, token string, now bool) (backend.Holder, error) {
	return patiently(ctx, func() (backend.Holder, error) { return b.Revoke(ctx, name, token, now) })
}

// removePatiently is for a Revoke that frees the lock. The holder is nil if a try without an answer has done that.
func removePatiently(t testing.TB, b backend.Backend, name, token string, now bool) (*backend.Holder, error) {
	tries := 0
	return patiently(t.Context(), func() (*backend.Holder, error) {
		tries++
		h, err := b.Revoke(t.Context(), name, token, now)
		if tries > 1 && errors.Is(err, backend.ErrLost) {
			return nil, nil
		}
		return &h, err
	})
}

// swapPatiently also reports true if a try without an answer has stored the text.
func swapPatiently(t testing.TB, s backend.PeriodStore, name string, old backend.PeriodRecord, text string, keep time.Duration) (bool, error) {
	tries := 0
	return patiently(t.Context(), func() (bool, error) {
		tries++
		swapped, err := s.SwapPeriod(t.Context(), name, old, []byte(text), keep)
		if tries == 1 || swapped || err != nil {
			return swapped, err
		}
		stored, err := s.LoadPeriod(t.Context(), name)
		return string(stored.Text) == text, err
	})
}
