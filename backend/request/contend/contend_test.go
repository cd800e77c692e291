package contend_test

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
)

var (
	errDown   = &backend.ServiceError{Msg: "redis.example does not answer", Kind: backend.ErrNoAnswer}
	errDenied = &backend.ServiceError{Msg: "wrong password", Kind: backend.ErrDenied, Final: true}
	errBusy   = &backend.BusyError{Ahead: 1}
)

// script is a Driver whose answers are known in advance. The last answer is repeated.
type script struct {
	tries, waits []error // nil: success
	late         error   // of a Wait that ctx ends; nil: the cause of ctx
	log          string  // t, w and W for each Try, Wait and Withdraw
}

type hold struct{ backend.Hold }

func next(answers *[]error) error {
	if len(*answers) == 0 {
		return nil
	}
	err := (*answers)[0]
	if len(*answers) > 1 {
		*answers = (*answers)[1:]
	}
	return err
}

func (s *script) Try(context.Context) (backend.Hold, error) {
	s.log += "t"
	if err := next(&s.tries); err != nil {
		return nil, err
	}
	return hold{}, nil
}

func (s *script) Wait(ctx context.Context) error {
	s.log += "w"
	select {
	case <-ctx.Done():
		return cmp.Or(s.late, context.Cause(ctx))
	case <-time.After(time.Hour): // longer than any limit, since a long wait is not an outage
		return next(&s.waits)
	}
}

func (s *script) Withdraw(context.Context) { s.log += "W" }

func TestAcquire(t *testing.T) {
	for _, tt := range []struct {
		name   string
		driver script
		noWait bool
		want   error
		log    string
	}{
		{"a free lock", script{}, false, nil, "t"},
		{"busy, no wait", script{tries: []error{errBusy}}, true, errBusy, "tW"},
		{"busy, then free", script{tries: []error{errBusy, errBusy, nil}}, false, nil, "twtwt"},
		{"a short outage", script{tries: []error{errDown, errDown, nil}}, false, nil, "ttt"},
		{"a short outage, no wait", script{tries: []error{errDown, nil}}, true, nil, "tt"},
		{"wrong password", script{tries: []error{errDenied}}, false, errDenied, "tW"},
		{"wrong password while waiting", script{tries: []error{errBusy}, waits: []error{errDenied}}, false, errDenied, "twW"},
		{"the wait fails, the lock is free", script{tries: []error{errBusy, nil}, waits: []error{errDown}}, false, nil, "twt"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, err := contend.Acquire(t.Context(), backend.Request{NoWait: tt.noWait}, &tt.driver)
				if !errors.Is(err, tt.want) || (h == nil) != (err != nil) || tt.driver.log != tt.log {
					t.Errorf("hold %v, error %v, calls %q; want error %v, calls %q", h, err, tt.driver.log, tt.want, tt.log)
				}
			})
		})
	}
}

// A service that has never worked is given up after a minute, unless the wait has a limit.
func TestOutageEnds(t *testing.T) {
	for _, tt := range []struct {
		noWait      bool
		least, most time.Duration
	}{{false, time.Minute, time.Minute + 2*time.Second}, {true, time.Second, 3 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := contend.Acquire(t.Context(), backend.Request{NoWait: tt.noWait}, &script{tries: []error{errDown}})
			if took := time.Since(began); !errors.Is(err, backend.ErrUnavailable) || took < tt.least || took > tt.most {
				t.Errorf("no wait %v: %v after %v", tt.noWait, err, took)
			}
		})
	}
}

func TestInterruptedWait(t *testing.T) {
	errOver := errors.New("the wait is over")
	for name, tt := range map[string]struct {
		driver      script
		wait        time.Duration
		unavailable bool
	}{
		"busy":                      {script{tries: []error{errBusy}}, 10 * time.Second, false},
		"outage":                    {script{tries: []error{errDown}}, 10 * time.Second, true},
		"outage during the wait":    {script{tries: []error{errBusy}, late: errDown}, 10 * time.Second, true},
		"too little time to answer": {script{tries: []error{errBusy}, late: errDown}, 10 * time.Millisecond, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeoutCause(t.Context(), tt.wait, errOver)
			defer cancel()
			_, err := contend.Acquire(ctx, backend.Request{}, &tt.driver)
			if !errors.Is(err, errOver) || errors.Is(err, backend.ErrUnavailable) != tt.unavailable {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestWaitingIsToldOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		told := 0
		req := backend.Request{Waiting: func(w backend.Wait) error { told += w.Ahead; return nil }}
		if _, err := contend.Acquire(t.Context(), req, &script{tries: []error{errBusy, errBusy, nil}}); err != nil || told != 1 {
			t.Errorf("told %d times, error %v", told, err)
		}
		errRefused := errors.New("refused")
		req.Waiting = func(backend.Wait) error { return errRefused }
		d := &script{tries: []error{errBusy}}
		if _, err := contend.Acquire(t.Context(), req, d); !errors.Is(err, errRefused) || d.log != "tW" {
			t.Errorf("error %v, calls %q", err, d.log)
		}
	})
}

func TestRelease(t *testing.T) {
	errFull := &backend.ServiceError{Msg: "too many connections", Kind: backend.ErrUnavailable, Unchanged: true}
	for _, tt := range []struct {
		name    string
		answers []error
		want    error
	}{
		{"released", []error{nil}, nil},
		{"lost", []error{backend.ErrLost}, backend.ErrLost},
		{"no answer, so that the first try has released it", []error{errDown, backend.ErrLost}, nil},
		{"refused, and lost meanwhile", []error{errFull, backend.ErrLost}, backend.ErrLost},
		{"no answer, then refused", []error{errDown, errFull, backend.ErrLost}, nil},
		{"not allowed", []error{errDenied}, errDenied},
		{"no answer at all", []error{errDown}, errDown},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				err := contend.Release(ctx, func(context.Context) error { return next(&tt.answers) })
				if !errors.Is(err, tt.want) {
					t.Errorf("%v, want %v", err, tt.want)
				}
			})
		})
	}
}
