package zookeeper

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/internal/dial"
)

const (
	// handshakeLimit is the time from the start of a connection to the greeting, after which the next server is tried.
	handshakeLimit = time.Second
	// holderPause is the longest pause before a holder tries the servers again.
	holderPause = 200 * time.Millisecond
	// waiterPause is the same for a session without a lock.
	waiterPause = 2 * time.Second
	// electionTime is how long the servers may need for an election, once they miss their leader.
	electionTime = 2 * time.Second
)

// startHandshake returns the end of the time for a new connection. Until the first greeting, the time doubles whenever all
// servers have exceeded it. So a slow network works, and a holder does not waste its lease on a server that hangs.
func (s *session) startHandshake() time.Time {
	s.mu.Lock()
	if s.id == 0 && s.timedOut {
		s.slowDials++
	}
	s.timedOut = false
	s.mu.Unlock()
	return s.handshakeEnd()
}

// handshakeEnd returns the end of the time for a handshake that begins now.
func (s *session) handshakeEnd() time.Time {
	const mostDoublings = 4
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Add(handshakeLimit << min(s.slowDials/len(s.b.opts.Addrs), mostDoublings))
}

// handshakeFailed notes why a connection has failed before its greeting.
func (s *session) handshakeFailed(err error) {
	network, ok := errors.AsType[net.Error](err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timedOut = ok && network.Timeout()
}

// handshakeTimedOut reports whether the last server that was tried stayed silent.
func (s *session) handshakeTimedOut() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.timedOut
}

// hosts lets the client library try the servers in turn, and resolve their names each time. See pause for the time
// between two rounds.
type hosts struct {
	s       *session
	servers []string
	next    int
	tried   int // since the last connection

	silent   int // the last server whose handshake timed out
	silentAt time.Time
}

// Init takes the servers in random order.
func (h *hosts) Init(servers []string) error { h.servers = servers; return nil }

// Len returns the number of servers.
func (h *hosts) Len() int { return len(h.servers) }

// Connected is called after a connection.
func (h *hosts) Connected() { h.tried = 0 }

// Next returns the next server. If the result is true, the client library pauses, and notices that it was closed.
func (h *hosts) Next() (string, bool) {
	if h.tried%len(h.servers) == 0 {
		if h.tried > 0 {
			select {
			case h.s.unreachable <- struct{}{}:
			default:
			}
		}
		if pause := h.pause(); pause > 0 {
			select {
			case <-time.After(pause/2 + rand.N(pause/2)):
			case <-h.s.hurry:
			case <-h.s.ended:
			}
		}
	}
	h.tried++
	if h.s.handshakeTimedOut() {
		h.silent, h.silentAt = h.next, time.Now()
	}
	h.next = h.choose()
	return h.servers[h.next], h.s.hasEnded()
}

// choose returns the index of the next server. A holder skips a silent one while the others may be electing its successor,
// since little of its lease is left by then.
func (h *hosts) choose() int {
	if address := h.s.nextServer.Swap(nil); address != nil {
		return max(0, slices.Index(h.servers, *address))
	}
	next := (h.next + 1) % len(h.servers)
	if next == h.silent && time.Since(h.silentAt) < electionTime && h.s.holds.Load() {
		return (next + 1) % len(h.servers)
	}
	return next
}

// pause returns the longest time to wait before the next round. A server limits the number of connections from one host
// (maxClientCnxns). So holders connect before all others, which could otherwise use up that number.
func (h *hosts) pause() time.Duration {
	const first, last = 50 * time.Millisecond, time.Second
	round := h.tried / len(h.servers)
	_, why := h.s.isUp()
	switch {
	case h.s.holds.Load():
		return min(time.Duration(round)*holderPause, holderPause)
	case h.s.hasWatches(): // it is in a queue, and must be back before its session expires
		return min(waiterPause, h.s.timeout()/4)
	case isRejection(why):
		return waiterPause
	case round > 0:
		return min(first<<min(round-1, 10), last)
	}
	return 0
}

// skipPause ends the present or the next pause of hosts, unless ctx ends first.
func (s *session) skipPause(ctx context.Context) {
	select {
	case s.hurry <- struct{}{}:
	case <-ctx.Done():
	}
}

// dial connects the client library to a server.
func (s *session) dial(_, address string, _ time.Duration) (net.Conn, error) {
	if s.hasEnded() {
		return nil, zk.ErrClosing
	}
	limit := s.startHandshake()
	c, err := s.connect(address, limit)
	if err != nil {
		s.handshakeFailed(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || !isRejection(s.dialErr) {
		s.dialErr = err
	}
	if err != nil {
		return nil, err
	}
	s.wire = &wire{Conn: c, s: s, limit: limit}
	return s.wire, nil
}

// connect opens a connection, with TLS if the URL asks for it.
func (s *session) connect(address string, limit time.Time) (net.Conn, error) {
	ctx, cancel := context.WithDeadline(context.Background(), limit)
	defer cancel()
	c, err := dial.Dialer{}.DialContext(ctx, "tcp", address)
	if err == nil && s.b.opts.TLS != nil {
		if c, err = dial.StartTLS(ctx, c, address, s.b.login.Load().TLS); err != nil {
			s.b.refresh() // for the next try
		}
	}
	return c, err
}
