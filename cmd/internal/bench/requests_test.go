package bench

import (
	"context"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
)

// countingServers counts like three servers, on each of which reading the counter is a request too.
type countingServers struct {
	backend.Backend
	started    time.Time
	othersRate float64
	own        atomic.Uint64
}

func (s *countingServers) Requests(context.Context) (uint64, error) {
	return s.own.Add(3) + uint64(s.othersRate*time.Since(s.started).Seconds()), nil
}

func TestRequestsPerTurn(t *testing.T) {
	for name, tt := range map[string]struct {
		turns      int // per round of one second, with six requests each
		othersRate float64
		want       float64
	}{
		"a quiet server":                 {2, 0, 6},
		"heartbeats beside many turns":   {200, 5, 6},
		"a light load beside few turns":  {2, 5, 0},
		"a heavy load beside many turns": {200, 2000, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &countingServers{started: time.Now(), othersRate: tt.othersRate}
			c := &Contended{HandOver: newLatency(), counted: tt.turns}
			c.busy, c.idle, _ = measureTraffic(t.Context(), s, func() {
				s.own.Add(uint64(6*tt.turns - 1))
				time.Sleep(time.Second)
				time.AfterFunc(100*time.Millisecond, func() { s.own.Add(1) }) // like the end of a lease on etcd
			})
			verdict := (&Result{Contention: c}).Verdict()
			if math.Abs(c.Cost()-tt.want) > 0.1 || strings.Contains(verdict, "other clients") != (tt.want == 0) {
				t.Errorf("%s: %.1f requests per turn, want %v. %s", name, c.Cost(), tt.want, verdict)
			}
		})
	}
}

func TestRestartedServerGivesNoCount(t *testing.T) {
	s := &countingServers{}
	if busy, _, ok := measureTraffic(t.Context(), s, func() { s.own.Store(0) }); ok {
		t.Errorf("counted %+v", busy)
	}
}
