package engine

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

var errFinal = &backend.ServiceError{Msg: "refused for good", Kind: backend.ErrUnavailable, Final: true, Unchanged: true}

// withoutRecords is a client that can inspect locks, but whose requests for a record fail after a delay.
type withoutRecords struct {
	fullBackend
	delay time.Duration
}

func (w withoutRecords) LoadPeriod(context.Context, string) (backend.PeriodRecord, error) {
	time.Sleep(w.delay)
	return backend.PeriodRecord{}, errFinal
}

func connectWithoutRecords(server *memorytest.Server, delay time.Duration) *Service {
	return Open(withoutRecords{server.Open("").(fullBackend), delay})
}

// storeHistories gives n locks a --sequence number.
func storeHistories(t *testing.T, server *memorytest.Server, n int) (histories []*schedule.History) {
	t.Helper()
	s, store := connect(server)
	for i := range n {
		_, err := store.SwapPeriod(t.Context(), fmt.Sprint("job-", i), backend.PeriodRecord{}, []byte(`{"version":3,"sequence":{"n":"5"}}`), 0)
		check(t, err)
	}
	list, err := s.Inspect(t.Context())
	check(t, err)
	for _, lock := range list {
		h, err := s.History(t.Context(), lock)
		check(t, err)
		histories = append(histories, h)
	}
	return histories
}

// An account may allow fewer connections than dlock copy would like to use.
func TestTransferFinishesTheWorkOfAFailedClient(t *testing.T) {
	const jobs = 100
	for when, delay := range map[string]time.Duration{"at once": 0, "after all other work": time.Second} {
		t.Run(when, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				server := &memorytest.Server{}
				to, link := connect(server)
				link.delay = time.Millisecond // so the other client gets some of the work
				reported := 0
				transfer := &Transfer{To: to, Extra: []*Service{connectWithoutRecords(server, delay)}, Clock: time.Now}
				transfer.Report = func(Copied) { reported++ }
				check(t, transfer.Run(t.Context(), storeHistories(t, &memorytest.Server{}, jobs)))
				arrived, err := to.Inspect(t.Context())
				if err != nil || len(arrived) != jobs || reported != jobs {
					t.Errorf("%d of %d histories have arrived, and %d were reported: %v", len(arrived), jobs, reported, err)
				}
			})
		})
	}
}

func TestTransferFailsWithItsMainClient(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := &memorytest.Server{}
		to, _ := connect(server)
		transfer := &Transfer{To: to, Clock: time.Now}
		transfer.Report = func(Copied) { server.Fail = func(bool) error { return errFinal } }
		if err := transfer.Run(t.Context(), storeHistories(t, &memorytest.Server{}, 30)); !errors.Is(err, errFinal) {
			t.Errorf("got %v, although only the first history has arrived", err)
		}
	})
}

// The SQL services refuse LoadPeriod on a read-only server.
func TestClockOnlyInspects(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := &memorytest.Server{Ahead: time.Hour}
		withoutRecord := []*schedule.History{{Name: "last run of an early release"}}
		from := connectWithoutRecords(server, 0)
		_, err := from.Clock(t.Context(), withoutRecord)
		check(t, err)
		clock, err := from.Clock(t.Context(), append(withoutRecord, storeHistories(t, server, 1)...))
		check(t, err)
		time.Sleep(time.Minute)
		if ahead := time.Until(clock()); ahead != time.Hour {
			t.Errorf("the clock is %v ahead, want 1h", ahead)
		}
	})
}
