package contend_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
)

func TestNoWaitAnnouncesNoWait(t *testing.T) {
	req := backend.Request{NoWait: true, Waiting: func(backend.Wait) error {
		t.Error("a wait was announced")
		return nil
	}}
	if _, err := contend.Acquire(t.Context(), req, &script{tries: []error{errBusy}}); err != errBusy {
		t.Errorf("%v, want busy", err)
	}
}

// unwatchable is a service whose waits fail at once.
type unwatchable struct{ script }

func (*unwatchable) Wait(context.Context) error {
	time.Sleep(time.Millisecond)
	return errDown
}

func TestFailingWaitsDoNotFloodTheService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		service := &unwatchable{script{tries: []error{errBusy}}}
		if _, err := contend.Acquire(ctx, backend.Request{}, service); err == nil || len(service.log) > 100 {
			t.Errorf("error %v after %d requests in a minute", err, len(service.log))
		}
	})
}

// relapsing is silent for its first tries, answers one, and is silent for one more.
type relapsing struct {
	script
	took []time.Duration
}

func (r *relapsing) Try(ctx context.Context) (backend.Hold, error) {
	began := time.Now()
	defer func() { r.took = append(r.took, time.Since(began)) }()
	h, err := r.script.Try(ctx)
	if err == errDown {
		<-ctx.Done()
	}
	return h, err
}

func TestTimeoutShrinksAfterAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := &relapsing{script: script{tries: []error{errDown, errDown, errDown, errBusy, errDown, nil}}}
		if _, err := contend.Acquire(t.Context(), backend.Request{}, service); err != nil {
			t.Fatal(err)
		}
		if took := service.took; took[2] <= took[0] || took[4] != took[0] {
			t.Errorf("the tries took %v", took)
		}
	})
}
