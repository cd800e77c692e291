package contend_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/retry"
)

// down is a service that does not work until a certain time.
type down struct {
	until  time.Time
	silent bool // a request before that time is never answered
	busy   bool // the first Try finds the lock busy, before the outage
}

func (d *down) request(ctx context.Context) error {
	if !time.Now().Before(d.until) {
		return retry.Sleep(ctx, 500*time.Millisecond)
	}
	if d.silent {
		<-ctx.Done()
	}
	return errDown
}

func (d *down) Try(ctx context.Context) (backend.Hold, error) {
	if d.busy {
		d.busy = false
		return nil, errBusy
	}
	if err := d.request(ctx); err != nil {
		return nil, err
	}
	return hold{}, nil
}

func (d *down) Wait(context.Context) error { return errDown }
func (d *down) Withdraw(context.Context)   {}

func TestWaitOutlastsAnOutage(t *testing.T) {
	for name, tt := range map[string]struct {
		wait time.Duration
		busy bool
	}{"with a limit": {wait: time.Hour}, "without a limit, after an answer": {busy: true}} {
		for _, silent := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				if tt.wait > 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, tt.wait)
					defer cancel()
				}
				d := &down{until: time.Now().Add(59 * time.Minute), silent: silent, busy: tt.busy}
				if _, err := contend.Acquire(ctx, backend.Request{}, d); err != nil {
					t.Errorf("%s, silent %v: %v", name, silent, err)
				}
			})
		}
	}
}

func TestNamedOutageIsOutlasted(t *testing.T) {
	requests := map[string]func(context.Context, *down, time.Duration) error{
		"take": func(ctx context.Context, d *down, outage time.Duration) error {
			_, err := contend.Acquire(ctx, backend.Request{NoWait: true, Outage: outage}, d)
			return err
		},
		"release": func(ctx context.Context, d *down, outage time.Duration) error {
			ctx, cancel := context.WithTimeout(ctx, retry.Outlast(outage))
			defer cancel()
			return contend.Release(ctx, d.request)
		},
	}
	for name, request := range requests {
		for outage := time.Second; outage < 2*time.Minute; outage += 700 * time.Millisecond {
			for _, silent := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					if err := request(t.Context(), &down{until: time.Now().Add(outage), silent: silent}, outage); err != nil {
						t.Fatalf("%s in %v, silent %v: %v", name, outage, silent, err)
					}
					began := time.Now()
					err := request(t.Context(), &down{until: began.Add(time.Hour), silent: silent}, outage)
					if took := time.Since(began); !errors.Is(err, backend.ErrUnavailable) || took > outage+9*time.Second {
						t.Fatalf("%s in more than %v, silent %v: %v after %v", name, outage, silent, err, took)
					}
				})
			}
		}
	}
}

func TestConnectLengthensTheFirstTry(t *testing.T) {
	for connect, works := range map[time.Duration]bool{0: false, 30 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			if _, err := contend.Acquire(t.Context(), backend.Request{NoWait: true, Connect: connect}, &slow{}); (err == nil) != works {
				t.Errorf("with %v to connect: %v", connect, err)
			}
		})
	}
}

// flapping is a service that is silent, works for a while, and then fails without an end.
type flapping struct {
	down
	failsAgain time.Time
}

func (f *flapping) Try(ctx context.Context) (backend.Hold, error) {
	if time.Now().After(f.failsAgain) {
		return nil, errDown
	}
	return f.down.Try(ctx)
}

// A try that hangs for long would miss the time between two outages, and both would count as one.
func TestTimeBetweenTwoOutagesIsUsed(t *testing.T) {
	const outage, between = time.Minute, 7 * time.Second
	requests := map[string]func(context.Context, *flapping) error{
		"take": func(ctx context.Context, service *flapping) error {
			_, err := contend.Acquire(ctx, backend.Request{NoWait: true, Outage: outage}, service)
			return err
		},
		"release": func(ctx context.Context, service *flapping) error {
			ctx, cancel := context.WithTimeout(ctx, retry.Outlast(outage))
			defer cancel()
			return contend.Release(ctx, func(ctx context.Context) error {
				_, err := service.Try(ctx)
				return err
			})
		},
	}
	for name, request := range requests {
		for first := time.Second; first < outage; first += 700 * time.Millisecond {
			synctest.Test(t, func(t *testing.T) {
				back := time.Now().Add(first)
				if err := request(t.Context(), &flapping{down{until: back, silent: true}, back.Add(between)}); err != nil {
					t.Fatalf("%s after an outage of %v: %v", name, first, err)
				}
			})
		}
	}
}
