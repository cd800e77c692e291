package contend_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/retry"
)

// pausing is a script that needs four seconds for each try.
type pausing struct {
	script
	abandoned int
}

func (p *pausing) Try(ctx context.Context) (backend.Hold, error) {
	if retry.Sleep(ctx, 4*time.Second) != nil {
		p.abandoned++
		return nil, errDown
	}
	return p.script.Try(ctx)
}

// On MySQL, an abandoned try costs a waiter its place in the queue.
func TestConnectAlsoLengthensTheTriesOfAWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &pausing{script: script{tries: []error{errBusy, errBusy, nil}}}
		if _, err := contend.Acquire(t.Context(), backend.Request{Connect: 10 * time.Second}, d); err != nil || d.abandoned > 0 {
			t.Errorf("%d tries were abandoned, error %v", d.abandoned, err)
		}
	})
}
