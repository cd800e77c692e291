package redis

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"time"

	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/request/dial"
	"github.com/dlock/dlock/backend/request/retry"
)

// keepAlive finds a dead connection of a waiter within 45 seconds.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3}

// dialTimeout is how long a connection to a single server may be silent. It outlives the request that needed it, and then
// serves the next one.
const dialTimeout = 15 * time.Second

// open connects to a server or a sentinel.
func (x *exchanges) open(ctx context.Context, network, addr string) (net.Conn, error) {
	o := x.opts
	var cancel context.CancelFunc
	if o.hasSeveralServers() {
		ctx, cancel = retry.OnServer(ctx, addr, o.nodeTimeout())
	} else {
		ctx, cancel = retry.WithTimeout(ctx, max(dialTimeout, o.Connect))
	}
	defer cancel()
	connecting := retry.Sent(ctx, addr)
	plain, err := dial.Dialer{KeepAliveConfig: keepAlive}.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if connecting.Connected() {
		x.share(addr)
	}
	if o.TLS == nil || o.Socket != "" {
		return plain, nil
	}
	handshake := retry.BeginHandshake(ctx, plain, addr)
	handshake.OnAnswer = func() { x.share(addr) }
	defer handshake.EndHandshake()
	return dial.StartTLS(ctx, handshake, addr, o.tlsFor(addr))
}

// tlsFor returns the TLS settings for one server. Clusters and sentinels announce servers by IP address, while their
// certificates may name only the host of the URL. Such a server may prove either name.
func (o *Options) tlsFor(addr string) *tls.Config {
	host, _, _ := net.SplitHostPort(addr)
	announced := net.ParseIP(host) != nil && !slices.Contains(o.Addrs, addr)
	if !announced || o.TLS.ServerName != "" || o.TLS.InsecureSkipVerify {
		return o.TLS
	}
	c := o.TLS.Clone()
	c.InsecureSkipVerify = true // VerifyConnection takes its place
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := rediscommon.VerifyChain(s.PeerCertificates, c.RootCAs); err != nil {
			return err
		}
		if o.TLS.VerifyConnection != nil {
			if err := o.TLS.VerifyConnection(s); err != nil {
				return err
			}
		}
		leaf := s.PeerCertificates[0]
		for _, named := range o.Addrs {
			if name, _, _ := net.SplitHostPort(named); leaf.VerifyHostname(name) == nil {
				return nil
			}
		}
		return leaf.VerifyHostname(host)
	}
	return c
}
