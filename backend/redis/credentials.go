package redis

import (
	"bytes"
	"crypto/tls"
	"errors"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
)

func (b *Backend) client() redis.UniversalClient { return b.conn.Load().client }

// refresh reads the credentials and the TLS settings again after the server refused them. If they have changed,
// it replaces the client.
func (b *Backend) refresh() {
	opts, ok := b.reloader.Reload(b.opts.address())
	old := b.conn.Load()
	if !ok || old.opts.sameCredentials(opts) {
		return
	}
	next := old.opts
	next.Username, next.Password, next.TLS = opts.Username, opts.Password, opts.TLS
	next.SentinelUsername, next.SentinelPassword = opts.SentinelUsername, opts.SentinelPassword
	if b.conn.CompareAndSwap(old, b.connect(next)) {
		old.close()
	}
}

func (o *Options) sameCredentials(p Options) bool {
	return o.Username == p.Username && o.Password == p.Password &&
		o.SentinelUsername == p.SentinelUsername && o.SentinelPassword == p.SentinelPassword && sameTLS(o.TLS, p.TLS)
}

func sameTLS(a, b *tls.Config) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.ServerName == b.ServerName && a.InsecureSkipVerify == b.InsecureSkipVerify && a.RootCAs.Equal(b.RootCAs) &&
		slices.EqualFunc(a.Certificates, b.Certificates, func(a, b tls.Certificate) bool {
			return slices.EqualFunc(a.Certificate, b.Certificate, bytes.Equal)
		})
}

// retryDenied makes a refusal retryable if the server has accepted this user before: the administrator may
// change the file with the new password a moment after the server.
func (b *Backend) retryDenied(err error) error {
	e, ok := errors.AsType[*backend.ServiceError](err)
	if !ok || !b.served.Load() || !errors.Is(e, backend.ErrDenied) || errors.Is(e, backend.ErrUnavailable) {
		return err
	}
	again := *e
	again.Kind, again.Final = errors.Join(backend.ErrDenied, backend.ErrUnavailable), false
	return &again
}
