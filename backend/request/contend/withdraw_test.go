package contend_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/retry"
)

// stuck is a service that never answers a withdrawal.
type stuck struct{ script }

func (*stuck) Withdraw(ctx context.Context) { <-ctx.Done() }

func TestFailedWithdrawalIsReportedIfAnyTryMayHaveWritten(t *testing.T) {
	errLoading := &backend.ServiceError{Msg: "loading", Kind: backend.ErrUnavailable, Unchanged: true}
	for _, tt := range []struct {
		name  string
		tries []error
		left  int
	}{
		{"refused", []error{errLoading}, 0},
		{"unanswered", []error{errDown}, 1},
		{"refused, then unanswered", []error{errLoading, errDown}, 1},
		{"unanswered, then refused", []error{errDown, errLoading}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			req := backend.Request{Token: "token", TTL: time.Hour, NoWait: true}
			scope := cleanup.Scope{Group: new(cleanup.Group), Outage: time.Minute, Request: req}
			_, err := contend.Acquire(cleanup.With(t.Context(), scope), req, &stuck{script{tries: tt.tries}})
			if left := scope.Group.Wait(t.Context()); err == nil || len(left) != tt.left {
				t.Errorf("%s: error %v, and %d locks may be left, want %d", tt.name, err, len(left), tt.left)
			}
		})
	}
}

// outages is a service that is busy whenever it works. It never answers a withdrawal.
type outages struct {
	began    time.Time
	isDown   func(elapsed time.Duration) bool
	patience time.Duration // of the withdrawal
}

func (o *outages) Try(context.Context) (backend.Hold, error) {
	if o.isDown(time.Since(o.began)) {
		return nil, errDown
	}
	return nil, errBusy
}

func (*outages) Wait(ctx context.Context) error { return retry.Sleep(ctx, time.Second) }

func (o *outages) Withdraw(ctx context.Context) {
	began := time.Now()
	<-ctx.Done()
	o.patience = time.Since(began)
}

// A wait of an hour ends, and the user has named an outage of five minutes.
func TestPatienceOfAWithdrawal(t *testing.T) {
	const wait, outage = time.Hour, 5 * time.Minute
	last := func(d time.Duration) func(time.Duration) bool {
		return func(elapsed time.Duration) bool { return elapsed > wait-d }
	}
	for _, tt := range []struct {
		name     string
		ttl      time.Duration
		isDown   func(elapsed time.Duration) bool
		outlasts time.Duration
	}{
		{"no outage", time.Hour, last(0), outage},
		{"the lease ends sooner", time.Minute, last(0), time.Minute},
		{"an earlier outage is over", time.Hour, func(elapsed time.Duration) bool { return elapsed < time.Minute }, outage},
		{"within the outage", time.Hour, last(outage / 2), outage},
		{"the outage is used up", time.Hour, last(2 * outage), 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			scope := cleanup.Scope{Group: new(cleanup.Group), Outage: outage}
			ctx, cancel := context.WithTimeout(cleanup.With(t.Context(), scope), wait)
			defer cancel()
			service := &outages{began: time.Now(), isDown: tt.isDown}
			_, err := contend.Acquire(ctx, backend.Request{TTL: tt.ttl}, service)
			scope.Group.Wait(t.Context())
			if err == nil || service.patience <= tt.outlasts || service.patience > tt.outlasts+10*time.Second {
				t.Errorf("%s: error %v, and a withdrawal of %v, want a little more than %v", tt.name, err, service.patience, tt.outlasts)
			}
		})
	}
}
