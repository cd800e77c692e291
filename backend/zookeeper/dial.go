package zookeeper

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"time"

	"github.com/go-zookeeper/zk"
)

// handshakeLimit is the time from the start of a connection to the greeting, after which the next server is tried.
const handshakeLimit = time.Second

// startHandshake returns the end of the time for a new connection. Until the first greeting, the time doubles whenever all
// servers have exceeded it. So a slow network works, and a holder does not waste its lease on a server that hangs.
func (s *session) startHandshake() time.Time {
	const mostDoublings = 4
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.id == 0 && s.timedOut {
		s.slowDials++
	}
	s.timedOut = false
	return time.Now().Add(handshakeLimit << min(s.slowDials/len(s.b.opts.Addrs), mostDoublings))
}

// handshakeFailed notes why a connection has failed before its greeting.
func (s *session) handshakeFailed(err error) {
	network, ok := errors.AsType[net.Error](err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timedOut = ok && network.Timeout()
}

// hosts lets the client library try the servers in turn, and resolve their names each time. See pause for the time
// between two rounds.
type hosts struct {
	s       *session
	servers []string
	next    int
	tried   int // since the last connection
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
			case <-h.s.ended:
			}
		}
	}
	h.tried++
	h.next = (h.next + 1) % len(h.servers)
	return h.servers[h.next], h.s.hasEnded()
}

// pause returns the longest time to wait before the next round. A server limits the number of connections from one host
// (maxClientCnxns). So holders connect before all others, which could otherwise use up that number.
func (h *hosts) pause() time.Duration {
	const first, last, holder, other = 50 * time.Millisecond, time.Second, 200 * time.Millisecond, 2 * time.Second
	round := h.tried / len(h.servers)
	_, why := h.s.isUp()
	switch {
	case h.s.holds.Load():
		return min(time.Duration(round)*holder, holder)
	case h.s.hasWatches(): // it is in a queue, and must be back before its session expires
		return min(other, h.s.timeout()/4)
	case isRejection(why):
		return other
	case round > 0:
		return min(first<<min(round-1, 10), last)
	}
	return 0
}

// dial connects to a server.
func (s *session) dial(network, address string, _ time.Duration) (net.Conn, error) {
	if s.hasEnded() {
		return nil, zk.ErrClosing
	}
	limit := s.startHandshake()
	c, err := (&net.Dialer{Deadline: limit}).Dial(network, address)
	if err == nil && s.b.opts.TLS != nil {
		if c, err = s.encrypt(c, address, limit); err != nil {
			s.b.refresh() // for the next try
		}
	}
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

// encrypt starts TLS on a connection.
func (s *session) encrypt(c net.Conn, address string, limit time.Time) (net.Conn, error) {
	config := s.b.login.Load().TLS.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address)
	}
	encrypted := tls.Client(c, config)
	ctx, cancel := context.WithDeadline(context.Background(), limit)
	defer cancel()
	if err := encrypted.HandshakeContext(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return encrypted, nil
}
