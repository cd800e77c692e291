//go:build testall

package rediscommon_test

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/redistest"
	"github.com/dlock/dlock/backend/redis"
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
