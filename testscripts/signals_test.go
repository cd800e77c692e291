//go:build linux

package testscripts

import (
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/redistest"
	"github.com/dlock/dlock/backend/backendtest/relay"
)

var endSignals = []syscall.Signal{
	syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM,
}

func TestSignalsWhileConnecting(t *testing.T) {
	t.Parallel()
	signalsWhileConnecting(t, redisURL)
}

// signalsWhileConnecting sends each signal to a dlock whose server has not answered yet.
func signalsWhileConnecting(t *testing.T, url func(addr string) string) {
	for _, sig := range endSignals {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			addr, accepted := silentListener(t)
			l := startLeased(t, url(addr), "run", "j", "--", "touch", "started")
			backendtest.Receive(t, accepted, "a connection")
			l.signal(sig)
			l.endedBy(sig)
		})
	}
}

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
	r := relay.New(t, s.Addr())
	for _, sig := range endSignals {
		signalOnTheWay(t, r, sig, "redis://"+r.Addr(), func() bool { return client.Exists(t.Context(), "dlock:{j}").Val() == 1 })
		if n := client.Exists(t.Context(), "dlock:{j}").Val(); n != 0 {
			t.Errorf("%v: the lock is still held", sig)
			client.Del(t.Context(), "dlock:{j}")
		}
	}
}

// signalOnTheWay ends a dlock by a signal while the answer to its take is on its way through
// r. It tries again when this machine was too slow for that.
func signalOnTheWay(t *testing.T, r *relay.Relay, sig syscall.Signal, url string, taken func() bool) {
	t.Helper()
	const tries = 20
	r.Delay(30 * time.Millisecond)
	for try := 1; ; try++ {
		l := startLeased(t, url, "run", "j", "--", "touch", "started")
		for limit := time.Now().Add(patience); !taken() && !l.exists("started"); { // without a pause: the lock is held only for a moment
			if time.Now().After(limit) {
				t.Fatalf("timed out: the take; stderr:\n%s", l.said())
			}
		}
		l.signal(sig)
		if l.code(); !l.exists("started") || try == tries {
			l.endedBy(sig)
			return
		}
	}
}
