package zookeeper

import (
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// During an election, two servers refuse at once, and the former leader is silent.
func TestHolderSkipsTheSilentServerForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &session{}
		s.holds.Store(true)
		h := &hosts{s: s, servers: []string{"a", "b", "c"}}
		silent, _ := h.Next()
		s.handshakeFailed(os.ErrDeadlineExceeded)
		began := time.Now()
		for server := ""; server != silent && time.Since(began) < time.Minute; s.handshakeFailed(notServing) {
			server, _ = h.Next()
		}
		if took := time.Since(began); took < electionTime || took > electionTime+time.Second {
			t.Errorf("the silent server was tried again after %v, want %v", took, electionTime)
		}
	})
}
