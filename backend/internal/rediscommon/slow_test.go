//go:build testall

package rediscommon_test

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

func TestTLSModes(t *testing.T) {
	t.Parallel()
	s := redistest.TLS(t)
	for options, works := range map[string]bool{
		"ssl_cert_reqs=none": true, "skip_verify=true": true, "ssl_cert_reqs=optional": false, "ssl_check_hostname=false": false,
		"ssl_ca_certs=" + s.CA:                                  true,
		"server-name=other&ssl_ca_certs=" + s.CA:                false,
		"server-name=other&ssl_check_hostname=False&ca=" + s.CA: true,
	} {
		b, err := redis.Open(s.URL()+"?ssl_certfile="+s.Cert+"&ssl_keyfile="+s.Key+"&"+options, backend.Settings{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.Inspect(t.Context(), "j"); (err == nil) != works || err != nil && !strings.Contains(err.Error(), "certificate") {
			t.Errorf("%s: %v", options, err)
		}
		b.Close()
	}
}

// slowRelay returns an address at which each connection to addr begins after a delay.
func (s *service) slowRelay(addr string, delay time.Duration) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	s.Cleanup(func() { l.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			time.AfterFunc(delay, func() {
				if server, err := net.Dial("tcp", addr); err == nil {
					go pass(client, server)
					pass(server, client)
				}
			})
		}
	}()
	return l.Addr().String()
}

func TestSlowConnection(t *testing.T) {
	each(t, all, func(s *service) {
		for i, addr := range s.addrs {
			s.addrs[i] = s.slowRelay(addr, 3500*time.Millisecond)
		}
		backendtest.MustRelease(s.T, backendtest.MustAcquire(s.T, s.open(), exclusive()))
	})
}

func TestSlowHandshakeIsProgress(t *testing.T) {
	t.Parallel()
	const delay = 2 * time.Second
	s := redistest.TLS(t)
	link := relay.New(t, s.Addr())
	b, err := redis.Open("rediss://"+link.Addr()+"?ca="+s.CA+"&cert="+s.Cert+"&key="+s.Key, backend.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	link.DelayReplies(delay)
	ctx, cancel := retry.WithTimeout(t.Context(), 2*delay-time.Millisecond)
	defer cancel()
	if _, err := b.Inspect(ctx); err != nil {
		t.Error(err)
	}
}

// connections returns a number of the server's statistics about its connections.
func (s *service) connections(admin *goredis.Client, name string) string {
	info, err := admin.InfoMap(s.Context(), "clients", "stats").Result()
	s.must(err)
	return info["Clients"][name] + info["Stats"][name]
}

func TestAbandonedRequestClosesItsConnection(t *testing.T) {
	each(t, "redis", func(s *service) {
		links, _ := s.behindEndpoints()
		admin, b := s.servers[0].Client(), s.open()
		before := s.connections(admin, "connected_clients")
		backendtest.InspectOne(s.T, b, "j")
		links[0].HoldReplies()
		go func() {
			ctx, cancel := retry.WithTimeout(s.Context(), 100*time.Millisecond)
			defer cancel()
			_, _ = b.Inspect(ctx, "j")
		}()
		if !backendtest.Poll(retry.QuerySilence/2, func() bool { return s.connections(admin, "connected_clients") == before }) {
			s.Error("the connection is still open")
		}
	})
}

func TestSlowServerKeepsItsConnections(t *testing.T) {
	each(t, "redis", func(s *service) {
		links, _ := s.behindEndpoints()
		admin, b := s.servers[0].Client(), s.open()
		h, err := b.Acquire(s.Context(), exclusive())
		s.must(err)
		_, err = h.Renew(s.Context()) // loads the script
		s.must(err)
		overlap := func() {
			sent, first := links[0].Requests(), make(chan error)
			go func() {
				_, err := h.Renew(s.Context())
				first <- err
			}()
			backendtest.Eventually(s.T, "the first renewal is on its way", func() bool { return links[0].Requests() > sent })
			_, err := h.Renew(s.Context())
			s.must(errors.Join(err, <-first))
		}
		links[0].DelayReplies(1200 * time.Millisecond)
		overlap() // shows that the server is slow
		overlap() // makes sure that the client has two connections
		before := s.connections(admin, "total_connections_received")
		overlap()
		if after := s.connections(admin, "total_connections_received"); after != before {
			s.Errorf("the number of connections has grown from %s to %s", before, after)
		}
	})
}
