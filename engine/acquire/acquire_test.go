package acquire

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
)

// A terminal shows a line more often at first. CI logs get one line a minute.
func TestReport(t *testing.T) {
	for first, want := range map[time.Duration][]time.Duration{
		0:                nil,
		10 * time.Second: {10 * time.Second, 30 * time.Second, 70 * time.Second, 130 * time.Second, 190 * time.Second},
		time.Minute:      {time.Minute, 2 * time.Minute, 3 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Second)
			defer cancel()
			var said []time.Duration
			p := Progress{FirstReport: first, StillWaiting: func(_ backend.Wait, waited time.Duration) { said = append(said, waited) }}
			p.report(ctx, func(context.Context) (backend.Wait, error) { return backend.Wait{}, nil })
			if !slices.Equal(said, want) {
				t.Errorf("first pause %v: reports after %v, want %v", first, said, want)
			}
		})
	}
}

// A waiting user reads what the service answered last, once in a short outage.
func TestOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said []error
		o := &outage{say: func(last error) { said = append(said, last) }}
		readOnly, loading := errors.New("read-only"), errors.New("loading")
		o.failed(readOnly)
		time.Sleep(outageDelay / 2)
		o.end() // a short outage is not worth a line
		time.Sleep(outageDelay)
		o.failed(readOnly)
		time.Sleep(outageDelay / 2)
		o.failed(loading)
		time.Sleep(2 * outageDelay)
		o.failed(loading)
		o.end()
		time.Sleep(outageDelay)
		synctest.Wait()
		if len(said) != 1 || !errors.Is(said[0], loading) {
			t.Errorf("said %v", said)
		}
	})
}

func TestLongOutageIsReportedEachMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		said := make(chan error, 100)
		o := &outage{say: func(last error) { said <- last }}
		o.failed(nil)
		time.Sleep(3 * time.Minute)
		o.end()
		time.Sleep(time.Hour)
		if len(said) != 3 {
			t.Errorf("%d reports in three minutes, want 3", len(said))
		}
	})
}
