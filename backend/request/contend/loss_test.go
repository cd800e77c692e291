package contend_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
)

func TestLossIsReportedAfterAFailedWatch(t *testing.T) {
	for _, loss := range []error{backend.ErrLost, backend.ErrRevoked} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			answers := []error{errDown, loss}
			var asked []time.Time
			lost := make(chan error, 1)
			contend.ReportLoss(ctx, lost, func(context.Context) error {
				asked = append(asked, time.Now())
				time.Sleep(time.Millisecond)
				return next(&answers)
			})
			if len(lost) == 0 || <-lost != loss {
				t.Fatalf("%v was not reported", loss)
			}
			if pause := asked[1].Sub(asked[0]); pause < 100*time.Millisecond {
				t.Errorf("a failing service is asked again after %v", pause)
			}
		})
	}
}
