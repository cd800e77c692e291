package held

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
)

// fake is a hold whose answers a test chooses.
type fake struct {
	lease    backend.Lease
	renewErr error
	release  func(context.Context) error
	lost     chan error

	releases atomic.Int32
	detached time.Duration
}

func (f *fake) Grant() backend.Grant { return backend.Grant{Lease: f.lease} }
func (f *fake) Lost() <-chan error   { return f.lost }

func (f *fake) Renew(context.Context) (backend.Lease, error) {
	lease := f.lease
	lease.Sent = boottime.Now()
	return lease, f.renewErr
}

func (f *fake) Release(ctx context.Context, _ *backend.Result) error {
	f.releases.Add(1)
	if f.release != nil {
		return f.release(ctx)
	}
	return ctx.Err()
}

func (f *fake) Detach(_ context.Context, left time.Duration, _ *backend.Result) error {
	f.detached = left
	return nil
}

func keep(t *testing.T, f *fake) *Lock {
	t.Helper()
	l, err := Keep(t.Context(), f, Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Stop() })
	return l
}

func TestRenewsFromTheGrant(t *testing.T) {
	f := &fake{lease: backend.Lease{Sent: boottime.Now(), TTL: time.Hour, Every: time.Millisecond}}
	l, renewed := keep(t, f), make(chan struct{})
	l.OnLease(sync.OnceFunc(func() { close(renewed) }))
	<-renewed
	if l.Grant().Lease.Deadline() <= f.lease.Deadline() || l.Renewals() == 0 {
		t.Errorf("lease %v after %d renewals", l.Lease(), l.Renewals())
	}
}

func TestLateGrantThatIsLostIsReleased(t *testing.T) {
	f := &fake{lease: backend.Lease{Sent: boottime.Now().Add(-2 * time.Second), TTL: 3 * time.Second}, renewErr: backend.ErrLost}
	_, err := Keep(t.Context(), f, Options{})
	if _, early := errors.AsType[*EarlyLossError](err); !early || f.releases.Load() != 1 {
		t.Errorf("%v, and %d releases", err, f.releases.Load())
	}
}

func TestLostLockIsNotDetached(t *testing.T) {
	f := &fake{lost: make(chan error)}
	l := keep(t, f)
	f.lost <- backend.ErrRevoked
	<-l.Context().Done()
	if cause := context.Cause(l.Context()); !errors.Is(cause, backend.ErrRevoked) || l.Loss() == nil {
		t.Errorf("cause %v, loss %v", cause, l.Loss())
	}
	if err := l.Detach(t.Context(), time.Hour, nil); err != nil || f.detached != 0 || f.releases.Load() != 1 {
		t.Errorf("%v, detached for %v, %d releases", err, f.detached, f.releases.Load())
	}
}

func TestReleasesOnceEvenIfCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{}
		l := keep(t, f)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := errors.Join(l.Release(ctx, nil), l.Release(ctx, nil)); err != nil || f.releases.Load() != 1 {
			t.Errorf("%v, and %d releases", err, f.releases.Load())
		}
		if cause := context.Cause(l.Context()); !errors.Is(cause, ErrReleased) {
			t.Errorf("cause %v", cause)
		}
	})
}

func TestReleaseEndsEvenIfTheServiceIgnoresItsContext(t *testing.T) {
	for hurry, want := range map[time.Duration]time.Duration{0: leastLimit + retry.AbandonAfter, time.Hour: 20*time.Second + retry.AbandonAfter} {
		synctest.Test(t, func(t *testing.T) {
			l := keep(t, &fake{release: func(context.Context) error { <-t.Context().Done(); return nil }})
			ctx, cancel := context.WithTimeout(t.Context(), hurry)
			defer cancel()
			began := time.Now()
			if err := l.Release(ctx, nil); !errors.Is(err, backend.ErrNoAnswer) || time.Since(began) != want {
				t.Errorf("%v after %v, want no answer after %v", err, time.Since(began), want)
			}
		})
	}
}

func TestReleaseKeepsTryingForTheOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, err := Keep(t.Context(), &fake{release: func(ctx context.Context) error {
			time.Sleep(2 * time.Minute)
			return ctx.Err()
		}}, Options{Outage: 2 * time.Minute})
		if err == nil {
			err = l.Release(t.Context(), nil)
		}
		if err != nil {
			t.Error(err)
		}
	})
}
