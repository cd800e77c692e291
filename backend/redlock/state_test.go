package redlock

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/redistest"
)

// TestHolder: the servers do not answer at the same moment, and some do not answer at all.
func TestHolder(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		servers int
		tokens  []string // of the servers that answer
		want    string
	}{
		{"a free lock", 3, []string{"", "", ""}, ""},
		{"a minority is not enough", 3, []string{"a", "", ""}, ""},
		{"the silent server may know the holder too", 3, []string{"a", ""}, "a"},
		{"a release and a new holder", 5, []string{"a", "b", "b", "b"}, "b"},
		{"split votes", 5, []string{"a", "a", "b", "b", ""}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var states []state
			for _, token := range tt.tokens {
				var s state
				if token != "" {
					s.leases = []lease{{value: token, claim: claim{Token: token}}}
				}
				states = append(states, s)
			}
			b := &Backend{servers: make([]*server, tt.servers)}
			got := ""
			for _, l := range b.holders(states) {
				got += l.Token
			}
			if got != tt.want {
				t.Errorf("holders %q, want %q", got, tt.want)
			}
		})
	}
}

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

// calls returns how many scripts a server has run.
func calls(t testing.TB, s *redistest.Server) (n int) {
	t.Helper()
	for line := range strings.Lines(s.Client().Info(t.Context(), "commandstats").Val()) {
		if rest, found := strings.CutPrefix(line, "cmdstat_evalsha:calls="); found {
			if _, err := fmt.Sscanf(rest, "%d", &n); err != nil {
				t.Fatal(err)
			}
		}
	}
	return n
}

// TestCheapWait: waiters ask the servers only after a release, and rarely otherwise.
func TestCheapWait(t *testing.T) {
	t.Parallel()
	const waiters = 20
	s := start(t, 3)
	held := backendtest.MustAcquire(t, use(t, s.addrs()), requestFor(time.Minute))
	granted := make(chan backend.Hold, waiters)
	for range waiters {
		b := use(t, s.addrs())
		go func() {
			if h, err := b.Acquire(t.Context(), requestFor(time.Minute)); err == nil {
				granted <- h
			}
		}()
	}
	channel := lockKey + ":c"
	for _, server := range s {
		backendtest.Eventually(t, "all have subscribed", func() bool {
			return server.Client().PubSubNumSub(t.Context(), channel).Val()[channel] == waiters
		})
	}
	time.Sleep(longestPoll) // for the requests after the subscriptions
	before := calls(t, s[0])
	time.Sleep(2 * longestPoll) // polling would need at least two requests of each waiter
	if n := calls(t, s[0]) - before; n > waiters {
		t.Errorf("%d requests of %d waiters, although nobody released the lock", n, waiters)
	}
	before = calls(t, s[0])
	for range waiters {
		backendtest.MustRelease(t, held)
		held = backendtest.Receive(t, granted, "the next holder")
	}
	if n := (calls(t, s[0]) - before) / waiters; n > waiters+3 { // take, confirm and release, and a take of each waiter
		t.Errorf("%d requests per hand-over", n)
	}
	backendtest.MustRelease(t, held)
}

func TestLimitsNeedNoServer(t *testing.T) {
	t.Parallel()
	b := New(Options{})
	defer b.Close()
	if got := b.Limits(); got.Kind != "redlock" || got.Connect != 0 {
		t.Errorf("the limits are %+v", got)
	}
}

func TestTurnWithAnyNumberOfWaiters(t *testing.T) {
	t.Parallel()
	w := waiter{took: 91685185 * time.Nanosecond}
	for _, waiters := range []string{"", "-3", "0", "1", "2", "140344612182023", "9223372036854775807", "-9223372036854775808"} {
		if got := w.turn(waiters); got < 0 || got > longestPoll {
			t.Errorf("with %q waiters, the turn comes after %v", waiters, got)
		}
	}
}
