//go:build linux && testall

package testscripts

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

func TestSignalsWhileWaiting(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	signalsWhileWaiting(t, s.URL(), lock(t, s))
}

// signalsWhileWaiting sends each signal to a dlock that waits for a lock of b. It must leave the queue.
func signalsWhileWaiting(t *testing.T, url string, b backend.Backend) {
	for _, sig := range endSignals {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			name := sig.String()
			h := backendtest.MustAcquire(t, b, backendtest.Request(name, backendtest.Exclusive))
			l := startLeased(t, url, "run", "-q", name, "--", "touch", "started")
			l.await("its place in line", func() bool { return len(backendtest.InspectOne(t, b, name).Waiters) == 1 })
			l.signal(sig)
			l.endedBy(sig)
			if st := backendtest.InspectOne(t, b, name); len(st.Waiters) > 0 || len(st.Holders) != 1 {
				t.Errorf("left behind: %+v", st)
			}
			backendtest.MustRelease(t, h)
		})
	}
}

// TestSignalWhileTheAnswerIsOnItsWay signals a dlock that has the lock and does not know
// it yet.
func TestSignalWhileTheAnswerIsOnItsWay(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	client := s.Client()
	signalsOnTheWay(t, s.Addr(), redisURL, func() (bool, error) {
		n, err := client.Exists(t.Context(), "dlock:{j}").Result()
		return n > 0, err
	})
}

// signalsOnTheWay sends each signal to a dlock whose server has granted the lock, while a relay keeps the reply. dlock
// must release the lock, whose lease is longer than the test waits.
func signalsOnTheWay(t *testing.T, addr string, url func(addr string) string, isTaken func() (bool, error)) {
	taken := func() bool {
		ok, err := isTaken()
		if err != nil {
			t.Error(err) // not Fatal, since the relay calls this from another goroutine
		}
		return ok
	}
	r := relay.New(t, addr)
	for _, sig := range endSignals {
		holding := r.HoldReplyWhen(taken)
		l := startLeased(t, url(r.Addr()), "run", "--ttl", "10m", "j", "--", "touch", "started")
		backendtest.Receive(t, holding, "the reply that grants the lock")
		l.signal(sig)
		l.endedBy(sig)
		l.await("the release after "+sig.String(), func() bool { return !taken() })
	}
}
