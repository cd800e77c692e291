package redis

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

const (
	// Limits for a single server, unless the context of a request ends earlier.
	dialLimit   = 15 * time.Second
	answerLimit = time.Minute

	bufferSize = 4096 // bytes; a process has few connections, and small replies
)

// nodeLimit returns how long one of several servers may take, before the client library asks the next one.
func (o *Options) nodeLimit() time.Duration { return 3 * time.Second << o.slowness }

// newClient returns a client for one server, for sentinels or for a cluster. The client never retries: dlock must know
// of each request without an answer, since that request may still take the lock. A new connection sends only HELLO, and
// SELECT unless the database is 0. Then the client calls onConnect.
func newClient(o Options, r *role, onConnect func(context.Context, *redis.Conn) error) redis.UniversalClient {
	switch {
	case o.Master != "":
		f := o.failover()
		f.OnConnect = onConnect
		c := redis.NewFailoverClient(f)
		c.AddHook(fullServer{})
		return c
	case o.Cluster:
		c := o.cluster()
		c.OnConnect, c.NewClient = onConnect, newServerClient
		return redis.NewClusterClient(c)
	}
	s := o.single()
	s.OnConnect = onConnect
	c := newServerClient(s)
	c.AddHook(r)
	return c
}

func newServerClient(o *redis.Options) *redis.Client {
	c := redis.NewClient(o)
	c.AddHook(fullServer{})
	return c
}

// fullServer keeps the error of a server that has too many clients. If a server refuses HELLO, go-redis assumes an old
// server, and continues. It then reports only that the connection is closed.
type fullServer struct{}

const tooManyClients = "max number of clients reached"

// errTooManyClients is not a redis.Error, so go-redis reports it instead of continuing.
var errTooManyClients = errors.New("too many clients: raise maxclients, or find out who keeps connections open")

// ProcessHook replaces the error.
func (fullServer) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		switch {
		case err == nil:
			return nil
		case redis.HasErrorPrefix(err, tooManyClients):
			err = errTooManyClients
		case cmd.Name() == "hello" && (errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)):
			// Then the answer may be lost.
			err = fmt.Errorf("%w: the server closes new connections, so it may have too many clients", err)
		default:
			return err
		}
		cmd.SetErr(err)
		return err
	}
}

// DialHook changes nothing.
func (fullServer) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessPipelineHook changes nothing.
func (fullServer) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (o *Options) single() *redis.Options {
	s := &redis.Options{
		Username: o.Username, Password: o.Password, DB: o.DB,
		Protocol: 3, DisableIdentity: true, MaintNotificationsConfig: noNotifications(),
		MaxRetries: -1, DialerRetries: 1, DialTimeout: dialLimit, ReadTimeout: answerLimit, ContextTimeoutEnabled: true,
		ReadBufferSize: bufferSize, WriteBufferSize: bufferSize, PipelinePoolSize: -1,
	}
	if o.Socket != "" {
		s.Network, s.Addr = "unix", o.Socket
		return s
	}
	s.Addr, s.TLSConfig = o.Addrs[0], o.TLS
	return s
}

func (o *Options) failover() *redis.FailoverOptions {
	return &redis.FailoverOptions{
		MasterName: o.Master, SentinelAddrs: o.Addrs,
		SentinelUsername: o.SentinelUsername, SentinelPassword: o.SentinelPassword,
		Username: o.Username, Password: o.Password, DB: o.DB,
		Protocol: 3, DisableIdentity: true,
		MaxRetries: -1, DialerRetries: 1, DialTimeout: o.nodeLimit(), ReadTimeout: o.nodeLimit(), ContextTimeoutEnabled: true,
		ReadBufferSize: bufferSize, WriteBufferSize: bufferSize, PipelinePoolSize: -1,
		TLSConfig: o.TLS,
	}
}

func (o *Options) cluster() *redis.ClusterOptions {
	return &redis.ClusterOptions{
		Addrs: o.Addrs, Username: o.Username, Password: o.Password,
		Protocol: 3, DisableIdentity: true, MaintNotificationsConfig: noNotifications(),
		MaxRedirects: -1, // otherwise, the library also repeats a request after its connection broke
		MaxRetries:   -1, DialerRetries: 1, DialTimeout: o.nodeLimit(), ReadTimeout: o.nodeLimit(), ContextTimeoutEnabled: true,
		ReadBufferSize: bufferSize, WriteBufferSize: bufferSize, PipelinePoolSize: -1,
		TLSConfig: o.TLS,
	}
}

// sentinel is a client of one of the sentinels.
func (o *Options) sentinel(addr string) *redis.SentinelClient {
	return redis.NewSentinelClient(&redis.Options{
		Addr: addr, Username: o.SentinelUsername, Password: o.SentinelPassword, TLSConfig: o.TLS,
		Protocol: 3, DisableIdentity: true, MaintNotificationsConfig: noNotifications(),
		MaxRetries: -1, DialerRetries: 1, DialTimeout: dialLimit,
		ReadBufferSize: bufferSize, WriteBufferSize: bufferSize, PipelinePoolSize: -1,
	})
}

func noNotifications() *maintnotifications.Config {
	return &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
}
