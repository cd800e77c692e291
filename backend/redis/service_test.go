//go:build testall

package redis_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

// fromClients are the commands that only clients send; all others in a server's
// statistics came from scripts.
var fromClients = []string{"hello", "evalsha", "eval", "subscribe", "info", "config|resetstat", "client|setinfo"}

// calls counts the commands that a server has run for clients, and inside scripts.
func calls(t testing.TB, s *redistest.Server) (wire, inside int) {
	t.Helper()
	info, err := s.Client().Info(context.Background(), "commandstats").Result()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(info) {
		name, rest, ok := strings.Cut(strings.TrimPrefix(line, "cmdstat_"), ":calls=")
		if !ok {
			continue
		}
		count, _, _ := strings.Cut(rest, ",")
		n, err := strconv.Atoi(count)
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(fromClients, name) {
			wire += n
		} else {
			inside += n
		}
	}
	return wire, inside
}

// newCrowd takes a lock and lets n clients wait for it.
func newCrowd(t testing.TB, server *redistest.Server, n int, hold time.Duration) (*backendtest.Crowd, backend.Hold) {
	t.Helper()
	address := server.URL()
	return backendtest.NewCrowd(t, func() backend.Backend { return open(t, address, "dlock") }, backendtest.Request("j", backendtest.Exclusive), n, hold)
}

// BenchmarkHandOver lets waiters with connections of their own drain, each holding for
// 10 ms, and reports what a hand-over costs the server, how long it takes, and how
// many times the ideal time the whole line took.
func BenchmarkHandOver(b *testing.B) {
	const hold = 10 * time.Millisecond
	for _, n := range []int{1, 10, 100, 1000} {
		b.Run(fmt.Sprint("waiters=", n), func(b *testing.B) {
			for range b.N {
				server := redistest.Start(b, "--maxclients", "10000")
				c, h := newCrowd(b, server, n, hold)
				wire, inside := calls(b, server)
				c.Measure(b, h)
				wireAfter, insideAfter := calls(b, server)
				b.ReportMetric(float64(wireAfter-wire-2)/float64(n), "commands/handover") // less our own look
				b.ReportMetric(float64(insideAfter-inside)/float64(n), "inside/handover")
			}
		})
	}
}

// BenchmarkUncontended takes and releases a lock that nobody else wants.
func BenchmarkUncontended(b *testing.B) {
	server := redistest.Start(b)
	client := open(b, server.URL(), "dlock")
	defer client.Close()
	req := backendtest.Request("j", backendtest.Exclusive)
	for b.Loop() {
		req.Token = uuid.NewString()
		h, err := client.Acquire(b.Context(), req)
		if err != nil {
			b.Fatal(err)
		}
		if err := h.Release(b.Context(), nil); err != nil {
			b.Fatal(err)
		}
	}
}

func TestScriptCountsAsOneRequest(t *testing.T) {
	server := redistest.Start(t)
	b := open(t, server.URL(), "")
	before, err := b.Requests(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const inside = 1000
	if err := server.Client().Eval(t.Context(), "for i = 1, ARGV[1] do redis.call('get', 'k') end return 1", nil, inside).Err(); err != nil {
		t.Fatal(err)
	}
	if after, err := b.Requests(t.Context()); err != nil || after-before < 2 || after-before >= inside {
		t.Errorf("a connection with one script counts as %d requests, %v", after-before, err)
	}
}
