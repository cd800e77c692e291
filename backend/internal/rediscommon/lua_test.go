//go:build testall

package rediscommon_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/tairtest"
)

// editScripts lets all later clients send their scripts through edit.
func (s *service) editScripts(edit func(string) string) {
	for i, addr := range s.addrs {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		s.must(err)
		s.Cleanup(func() { l.Close() })
		s.addrs[i] = l.Addr().String()
		go func() {
			for client, err := l.Accept(); err == nil; client, err = l.Accept() {
				go passEdited(client, addr, edit)
			}
		}()
	}
}

func passEdited(client net.Conn, addr string, edit func(string) string) {
	defer client.Close()
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer server.Close()
	go func() { _, _ = io.Copy(client, server) }()
	for in := bufio.NewReader(client); err == nil; {
		var words []string
		if _, words, err = tairtest.ReadCommand(in); err != nil {
			return
		}
		if words[0] == "eval" {
			words[1] = edit(words[1])
		}
		_, err = io.WriteString(server, tairtest.Command(words...))
	}
}

// lua54 gives Lua 5.1 the strict math.min and math.max of Lua 5.4, and moves unpack to its place there.
const lua54 = `local function strict(pick) return function(...)
  for _, v in ipairs({...}) do assert(type(v) == 'number', 'attempt to compare number with string') end
  return pick(...)
end end
local math = setmetatable({ min = strict(math.min), max = strict(math.max) }, { __index = math })
local table, unpack = setmetatable({ unpack = unpack }, { __index = table }), nil
`

func TestScriptsUnderTheRulesOfLua54(t *testing.T) {
	each(t, "redis redlock", func(s *service) {
		s.editScripts(func(script string) string { return lua54 + script })
		b := s.open()
		for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(1)} {
			h := backendtest.MustAcquire(s.T, b, request(mode))
			_, err := h.Renew(s.Context())
			s.must(err)
			backendtest.MustBeBusy(s.T, b, exclusive())
			next := make(chan backend.Hold)
			for n := range 2 {
				w := backendtest.Wait(s.T, b, exclusive())
				go func() {
					got, _ := w.Result(s.T)
					next <- got
				}()
				backendtest.Eventually(s.T, "the waiter is in the queue", func() bool {
					return b.Limits().Unordered || len(backendtest.InspectOne(s.T, b, "j").Waiters) == n+1
				})
			}
			for range 2 {
				s.must(h.Release(s.Context(), &backend.Result{ExitCode: 1}))
				if h = backendtest.Receive(s.T, next, "the next holder"); h == nil {
					s.Fatal("a waiter has failed")
				}
			}
			backendtest.MustRelease(s.T, h)
		}
	})
}

func TestForbiddenCommandIsNamed(t *testing.T) {
	each(t, "redis redlock", func(s *service) {
		s.editScripts(strings.NewReplacer("redis.call('time')", "redis.call('multi')").Replace) // Redis forbids that in scripts
		b := s.open()
		_, takeErr := b.Acquire(s.Context(), exclusive())
		_, inspectErr := b.Inspect(s.Context(), "j")
		for _, err := range []error{takeErr, inspectErr} {
			if !errors.Is(err, backend.ErrDenied) || !strings.Contains(err.Error(), "does not let scripts run the command TIME") {
				s.Errorf("got %v", err)
			}
		}
	})
}
