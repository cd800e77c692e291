// Package dial connects to lock services. Tries are short, so that dlock soon notices a server that returns, but a DNS
// lookup takes five seconds while the first name server is down. So a lookup outlives its try, and serves the next ones.
package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/dlock/dlock/internal/debuglog"
)

// headStart is how long one address of a host is tried before the next one is tried too, as in RFC 8305.
const headStart = 300 * time.Millisecond

// Dialer has the fields of net.Dialer that the services need.
type Dialer struct {
	Timeout         time.Duration
	KeepAliveConfig net.KeepAliveConfig
}

// DialContext is like that of net.Dialer.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	began := time.Now()
	conn, err := d.DialUnlogged(ctx, network, address)
	if err != nil {
		debuglog.Event("cannot connect", debuglog.Server(address), debuglog.Took(began), debuglog.Err(err))
	} else if debuglog.IsOn() {
		debuglog.Event("connected", debuglog.Server(address), slog.String("address", conn.RemoteAddr().String()), debuglog.Took(began))
	}
	return conn, err
}

// DialUnlogged is DialContext for an address that must stay out of the debug log.
func (d Dialer) DialUnlogged(ctx context.Context, network, address string) (net.Conn, error) {
	if d.Timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	plain := net.Dialer{KeepAliveConfig: d.KeepAliveConfig}
	name, port, _ := net.SplitHostPort(address)
	if _, err := netip.ParseAddr(name); err == nil || name == "" || network != "tcp" {
		return plain.DialContext(ctx, network, address)
	}
	addrs, err := hostNamed(name).resolve(ctx)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return firstOf(ctx, addrs, func(ctx context.Context, addr string) (net.Conn, error) {
		return plain.DialContext(ctx, network, net.JoinHostPort(addr, port))
	})
}

// StartTLS encrypts a connection to address, as tls.Dialer does. After an error, the connection is closed.
func StartTLS(ctx context.Context, c net.Conn, address string, config *tls.Config) (net.Conn, error) {
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address)
	}
	encrypted := tls.Client(c, config)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return encrypted, nil
}

// firstOf returns the first connection that succeeds, or else the first error. It needs at least one address.
func firstOf(ctx context.Context, addrs []string, connect func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, returned := make(chan result), make(chan struct{})
	defer close(returned)
	try := func(addr string) {
		conn, err := connect(ctx, addr)
		select {
		case results <- result{conn, err}:
		case <-returned:
			if err == nil {
				conn.Close()
			}
		}
	}
	var firstErr error
	for started, failed := 0, 0; failed < len(addrs); {
		var next <-chan time.Time
		if started < len(addrs) {
			go try(addrs[started])
			started++
			next = time.After(headStart)
		}
		select {
		case <-next:
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			failed++
			firstErr = cmp.Or(firstErr, r.err)
		}
	}
	return nil, firstErr
}
