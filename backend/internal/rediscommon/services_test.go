package rediscommon_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/backend/redlock"
	"github.com/dlock/dlock/backend/tair"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/tairtest"
)

func TestMain(m *testing.M) {
	logging.Disable()
	m.Run()
}

const lockKey = "dlock:{j}"

var opens = map[string]func(string, backend.Settings) (backend.Backend, error){
	"redis": redis.Open, "redlock": redlock.Open, "tair": tair.Open,
}

// service is Redis, Redlock or Tair, with its own servers.
type service struct {
	*testing.T
	kind    string
	servers []*redistest.Server
	addrs   []string
}

// each runs a test with each of these services.
func each(t *testing.T, kinds string, test func(*service)) {
	t.Parallel()
	for kind := range strings.FieldsSeq(kinds) {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := &service{T: t, kind: kind}
			for range map[string]int{"redis": 1, "redlock": 3}[kind] {
				server := redistest.Start(t)
				s.servers, s.addrs = append(s.servers, server), append(s.addrs, server.Addr())
			}
			if kind == "tair" {
				f := tairtest.Start(t)
				s.servers, s.addrs = append(s.servers, f.Server), append(s.addrs, f.Addr())
			}
			test(s)
		})
	}
}

const all = "redis redlock tair"

// open returns a new client.
func (s *service) open() backend.Backend {
	s.Helper()
	b, err := opens[s.kind](s.kind+"://"+strings.Join(s.addrs, ","), backend.Settings{})
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { b.Close() })
	return b
}

// do sends a command to each server.
func (s *service) do(command ...any) {
	s.Helper()
	for _, server := range s.servers {
		redistest.Do(s.T, server.Client(), command...)
	}
}

// await waits until each server gives this answer to a command.
func (s *service) await(want string, command ...any) {
	s.Helper()
	for _, server := range s.servers {
		c := server.Client()
		backendtest.Eventually(s.T, fmt.Sprint(command, " answers ", want), func() bool {
			return fmt.Sprint(c.Do(s.Context(), command...).Val()) == want
		})
	}
}

func (s *service) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func request(mode backend.Mode) backend.Request {
	req := backendtest.Request("j", mode)
	req.TTL = time.Hour
	return req
}

func exclusive() backend.Request { return request(backendtest.Exclusive) }
