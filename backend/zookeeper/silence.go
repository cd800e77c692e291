package zookeeper

import (
	"context"
	"encoding/binary"
	"io"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/contend"
)

// The client library leaves a silent server after two thirds of the session timeout, which is too late for a job. A shorter
// limit would cut off every request to a slow ensemble, since a session has only one connection. So a session whose answer is
// overdue probes all servers, and leaves only for one that answers first.

// expectAnswer starts the time for the next answer anew. The caller holds w.mu.
func (w *wire) expectAnswer() {
	if w.stopProbes != nil {
		w.stopProbes()
		w.stopProbes = nil
	}
	pending := w.greeted && !w.closed && len(w.sent) > 0
	if !pending {
		return
	}
	due, pause := waiterPause, waiterPause // a crowd of waiters must not use up the connections that a holder needs
	if w.s.holds.Load() {
		due, pause = backend.Lease{TTL: w.s.timeout()}.RetryEvery(), holderPause
	}
	ctx, cancel := context.WithCancel(context.Background())
	overdue := time.AfterFunc(due, func() {
		for _, address := range w.s.b.opts.Addrs { // also the present one, which may be a load balancer
			go w.leaveFor(ctx, address, pause)
		}
	})
	w.stopProbes = func() {
		overdue.Stop()
		cancel()
	}
}

// leaveFor closes the connection as soon as the server at address works, unless ctx ends first. The client library then
// connects to that server.
//
// A session moves only once between two renewals. If that does not help, the servers are slow at writing, and a further move
// would cut off the next request too.
func (w *wire) leaveFor(ctx context.Context, address string, pause time.Duration) {
	for !w.s.moved.Load() && !w.s.probe(address) {
		if contend.Sleep(ctx, pause) != nil {
			return
		}
	}
	if ctx.Err() == nil && w.s.moved.CompareAndSwap(false, true) {
		w.s.nextServer.Store(&address)
		w.Close()
	}
}

// probe reports whether a server opens a new session within the time for a handshake. It needs a leader and a majority for that.
func (s *session) probe(address string) bool {
	limit := s.handshakeEnd()
	c, err := s.connect(address, limit)
	if err != nil {
		return false
	}
	defer c.Close()
	if c.SetDeadline(limit) != nil || binary.Write(c, binary.BigEndian, openSession) != nil {
		return false
	}
	var greeting struct {
		Length, Version, Timeout int32
		Session                  int64
	}
	if binary.Read(c, binary.BigEndian, &greeting) != nil || greeting.Version != 0 || greeting.Session == 0 {
		return false
	}
	// The server closes the connection after its answer. If this fails, the session expires after two ticks.
	if binary.Write(c, binary.BigEndian, closeSession) == nil {
		_, _ = io.Copy(io.Discard, c)
	}
	return true
}

// The requests of a probe. The client library cannot send them, since it would keep reconnecting.
var (
	openSession = struct {
		Length, Version int32
		LastZxid        int64
		Timeout         int32 // the server raises 0 to its minimum
		Session         int64
		PasswordLength  int32
		Password        [16]byte
	}{Length: 44, PasswordLength: 16}

	closeSession = header{Length: 8, Number: 1, Type: -11}
)
