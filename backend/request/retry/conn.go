package retry

import (
	"context"
	"net"
	"sync"
	"syscall"
)

// Conn is a network connection that reports the round trips of a TLS handshake or a login, because client libraries don't
// reveal them.
type Conn struct {
	net.Conn
	OnAnswer func() // may be nil
	address  string

	mu        sync.Mutex
	handshake context.Context // nil after EndHandshake
	pending   *Request        // nil unless it's the server's turn
}

// BeginHandshake returns c, whose answers count under ctx until EndHandshake is called. The server may speak first.
func BeginHandshake(ctx context.Context, c net.Conn, address string) *Conn {
	return &Conn{Conn: c, address: address, handshake: ctx, pending: new(Sent(ctx, address))}
}

// EndHandshake ends the reports.
func (c *Conn) EndHandshake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handshake, c.pending = nil, nil
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	if c.handshake != nil {
		c.pending = new(Sent(c.handshake, c.address))
	}
	c.mu.Unlock()
	return c.Conn.Write(p)
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if n > 0 && c.pending != nil {
		c.pending.Answered()
		c.pending = nil
		if c.OnAnswer != nil {
			c.OnAnswer()
		}
	}
	return n, err
}

// SyscallConn lets a client library see whether the server has closed the connection.
func (c *Conn) SyscallConn() (syscall.RawConn, error) { return c.Conn.(syscall.Conn).SyscallConn() }
