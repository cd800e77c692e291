package zookeeper

import (
	"testing"
	"testing/synctest"
	"time"
)

// The end of a round would make a start with --no-wait give up, and a holder pause.
func TestServerThatAProbeFoundIsTriedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &session{life: t.Context(), unreachable: make(chan struct{}, 1)}
		h := &hosts{s: s, servers: []string{"a", "b", "c"}}
		for range h.servers {
			h.Next()
		}
		s.nextServer.Store(new("c"))
		began := time.Now()
		if next, _ := h.Next(); next != "c" || time.Since(began) > 0 || len(s.unreachable) > 0 {
			t.Errorf("tried %s after %v, unreachable: %v", next, time.Since(began), len(s.unreachable) > 0)
		}
	})
}
