package sqlcommon

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/dlock/dlock/internal/dial"
	"github.com/dlock/dlock/internal/retry"
)

// keepAlive detects within 30 seconds that the server's host is gone.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 4}

// Conn is a network connection that reports each exchange of the login to package retry, because the client libraries don't
// reveal them.
type Conn struct {
	net.Conn
	address string

	mu      sync.Mutex
	login   context.Context // nil after LoggedIn
	pending *retry.Request  // nil unless it's the server's turn
}

// Dial connects to a server. The exchanges count as answers under ctx until LoggedIn is called.
func Dial(ctx context.Context, network, address string) (*Conn, error) {
	connecting := retry.Sent(ctx, address)
	conn, err := dial.Dialer{KeepAliveConfig: keepAlive}.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	connecting.Connected()
	greeting := retry.Sent(ctx, address)
	return &Conn{Conn: conn, address: address, login: ctx, pending: &greeting}, nil
}

// LoggedIn ends the reports.
func (c *Conn) LoggedIn() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.login, c.pending = nil, nil
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	if c.login != nil {
		c.pending = new(retry.Sent(c.login, c.address))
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
	}
	return n, err
}

// SyscallConn lets a client library see whether the server has closed the connection.
func (c *Conn) SyscallConn() (syscall.RawConn, error) { return c.Conn.(syscall.Conn).SyscallConn() }
