//go:build linux

package testscripts

import (
	"net"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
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

func redisURL(addr string) string { return "redis://" + addr }

// silentListener accepts connections and says nothing. It tells of each.
func silentListener(t *testing.T) (addr string, accepted chan net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	accepted = make(chan net.Conn, 100)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { c.Close() })
			accepted <- c
		}
	}()
	return l.Addr().String(), accepted
}
