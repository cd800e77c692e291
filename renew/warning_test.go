package renew

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWarnsOfAnOutageAfterARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(ttl, reply{})
		s.rest = reply{err: errDown}
		s.lost(t, s.keep(t, s.config(grace)), time.Minute)
		if risks := s.saw().risks; len(risks) != 1 {
			t.Errorf("warned %+v, want once", risks)
		}
	})
}

func TestSilenceIsReportedAfterOneInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(ttl)
		s.every = 2 * time.Second
		s.rest = reply{hangs: true, deaf: true}
		s.kept(t, s.keep(t, s.config(grace)), 5*time.Second)
		if errs := s.saw().errs; len(errs) != 1 {
			t.Errorf("reported %v, want one error", errs)
		}
	})
}

// Nobody reads the loss while the holder releases its lock.
func TestStopAfterAnUnreadLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(ttl)
		s.rest = reply{err: errDown}
		k := s.keep(t, s.config(grace))
		time.Sleep(ttl)
		k.Stop()
		if len(k.Lost()) != 1 {
			t.Error("the loss is gone")
		}
	})
}
