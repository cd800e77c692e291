package redis

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// probeWindow is how soon the library's probe follows the failed dial that starts it, even on a busy host.
const probeWindow = time.Second

// withoutBreaker keeps the client library dialing during an outage. After poolSize failed dials, however far apart, the library
// fails all new connections until its own probe gets through. If the server's host drops packets, that single probe waits for the
// kernel's next retransmission, which may come many seconds after the server is back. No option turns this off, so
// the probe succeeds at once instead.
func withoutBreaker(dial dialFunc) dialFunc {
	var failures atomic.Int64
	var lastFailure atomic.Pointer[time.Time]
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		isForRequest := ctx.Done() != nil
		if !isForRequest && failures.Load() >= poolSize && time.Since(*lastFailure.Load()) < probeWindow {
			conn, peer := net.Pipe()
			peer.Close()
			return probeConn{conn}, nil
		}
		conn, err := dial(ctx, network, addr)
		if err != nil {
			lastFailure.Store(new(time.Now()))
			failures.Add(1)
		}
		return conn, err
	}
}

// probeConn leads nowhere. The probe only closes it.
type probeConn struct{ net.Conn }

// SyscallConn makes the library drop the connection if it's among the idle ones. It gets there if a request ends before its
// dial begins, because that dial looks like the probe.
func (probeConn) SyscallConn() (syscall.RawConn, error) { return nil, net.ErrClosed }
