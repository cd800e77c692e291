//go:build linux && testall

package testscripts

import (
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/redistest"
)

// fullListener has a full backlog, so that connecting hangs, as it does behind a firewall that drops packets.
func fullListener(t *testing.T) string {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	socket, err := l.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if failed := socket.Control(func(fd uintptr) { err = syscall.Listen(int(fd), 1) }); failed != nil || err != nil {
		t.Fatal(failed, err)
	}
	for {
		c, err := net.DialTimeout("tcp", l.Addr().String(), 200*time.Millisecond)
		if err != nil {
			return l.Addr().String()
		}
		t.Cleanup(func() { c.Close() })
	}
}

func TestServiceThatDoesNotAnswerEndsTheWait(t *testing.T) {
	t.Parallel()
	silent, _ := silentListener(t)
	closed := redistest.Start(t)
	closed.Kill()
	stopped := redistest.Start(t)
	stopped.Stop()
	t.Cleanup(stopped.Cont) // after the subtests
	together(t, map[string]string{
		"closed port": closed.Addr(), "silent listener": silent, "stopped server": stopped.Addr(),
		"no handshake": fullListener(t), "unresolvable name": daemon.UnknownHost("redis"),
	}, func(t *testing.T, addr string) {
		wantUnavailable(t, "redis://:secret@"+addr)
	})
}
