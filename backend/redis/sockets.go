package redis

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
)

// maxUnanswered limits the connections that wait for an answer. A further one closes the one that has waited longest, so
// that a silent server can never use up all connections.
const maxUnanswered = 48

// dialer opens the connections of one client, and keeps those out of use that may lead to a silent or former master.
type dialer struct {
	exchanges *exchanges
	sentinels *sentinels // nil without sentinels

	doubts atomic.Int64 // the number of calls to doubt

	mu         sync.Mutex
	unanswered []*socket // the oldest first
	last       string    // the address of the last request
}

// lastAddr returns the address of the server that probably gets the next request.
func (d *dialer) lastAddr() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last
}

// doubt makes the next requests use new connections. A connection that gets an answer later stays in use.
func (d *dialer) doubt() { d.doubts.Add(1) }

func (d *dialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.sentinels != nil {
		var err error
		if addr, err = d.sentinels.find(ctx); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &socket{dialer: d, addr: addr, cancel: cancel}
	d.makeRoom()
	d.expect(s)
	conn, err := d.exchanges.open(ctx, network, addr)
	d.settle(s)
	if err != nil {
		return nil, err
	}
	s.Conn = conn
	s.cancel = func() { conn.Close() }
	s.trusted.Store(d.doubts.Load())
	return s, nil
}

func (d *dialer) makeRoom() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.unanswered) >= maxUnanswered {
		oldest := d.unanswered[0]
		d.unanswered = slices.Delete(d.unanswered, 0, 1)
		oldest.abandoned.Store(true)
		go oldest.cancel() // closing TLS writes to the connection
	}
}

// expect notes that s waits for an answer.
func (d *dialer) expect(s *socket) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last = s.addr
	if !slices.Contains(d.unanswered, s) {
		d.unanswered = append(d.unanswered, s)
	}
}

// settle notes that s no longer waits for an answer, and reports whether it did.
func (d *dialer) settle(s *socket) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.Index(d.unanswered, s)
	if i >= 0 {
		d.unanswered = slices.Delete(d.unanswered, i, i+1)
	}
	return i >= 0
}

// socket is a connection of a dialer.
type socket struct {
	net.Conn
	dialer    *dialer
	addr      string
	cancel    func()       // ends the dial, or closes the connection
	trusted   atomic.Int64 // dialer.doubts at the last answer
	answered  atomic.Bool
	abandoned atomic.Bool // by makeRoom
}

var errStale = errors.New("the connection may lead to a former master")

func (s *socket) leadsToFormerMaster() bool {
	return s.dialer.sentinels != nil && s.dialer.sentinels.current().addr != s.addr
}

// Write sends a request, unless the sentinels have named another master.
func (s *socket) Write(p []byte) (int, error) {
	if s.leadsToFormerMaster() {
		return 0, errStale
	}
	s.dialer.expect(s)
	return s.Conn.Write(p)
}

// Read reads an answer. If a connection that has worked breaks, the idle ones are probably broken too.
func (s *socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	expected := s.dialer.settle(s)
	switch {
	case err == nil:
		s.answered.Store(true)
		s.trusted.Store(s.dialer.doubts.Load())
	case s.abandoned.Load():
		err = os.ErrDeadlineExceeded
	case expected && s.answered.Load():
		s.dialer.doubt()
	}
	return n, err
}

// Close closes the connection.
func (s *socket) Close() error {
	s.dialer.settle(s)
	return s.Conn.Close()
}

// SyscallConn fails if the connection is in doubt. The client library calls it to check each idle connection before it
// uses it, and takes another one after an error. It has no other way to drop idle connections and spare the busy ones.
func (s *socket) SyscallConn() (syscall.RawConn, error) {
	if s.trusted.Load() != s.dialer.doubts.Load() || s.leadsToFormerMaster() {
		return nil, errStale
	}
	if plain, ok := s.Conn.(syscall.Conn); ok {
		return plain.SyscallConn()
	}
	return encrypted{}, nil
}

// encrypted passes the library's check for unread data, which says nothing about a TLS connection.
type encrypted struct{}

// Control does nothing.
func (encrypted) Control(func(uintptr)) error { return nil }

// Read does nothing.
func (encrypted) Read(func(uintptr) bool) error { return nil }

// Write does nothing.
func (encrypted) Write(func(uintptr) bool) error { return nil }
