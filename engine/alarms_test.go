package engine

import (
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

func TestCheckGoesOnWithoutItsTurn(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s, _ := connect(new(memorytest.Server))
		defer s.Close()
		store := s.AlarmStore("cat")
		for i, want := range []time.Duration{0, alarmWait} {
			began := time.Now()
			unlock, err := store.Lock(t.Context())
			check(t, err)
			defer unlock()
			if took := time.Since(began).Round(time.Second); took != want {
				t.Errorf("check %d has waited for %v", i, took)
			}
			swapped, err := store.Swap(t.Context(), nil, []byte{'1' + byte(i)})
			if err != nil || swapped != (i == 0) {
				t.Errorf("check %d: swapped %v, %v", i, swapped, err)
			}
		}
	})
}
